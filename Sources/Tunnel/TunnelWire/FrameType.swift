import NIOCore

/// The type octet of a frame. Two of its bits are read even where the type is not known:
///
/// - `0x80` *optional*: a receiver that does not know the type skips the frame; without the bit it ends the link;
/// - `0x40` *unsequenced*: the frame is not counted, not kept and not replayed.
package struct FrameType: RawRepresentable, Hashable, Sendable {
    package var rawValue: UInt8

    package init(rawValue: UInt8) { self.rawValue = rawValue }

    package var isOptional: Bool { self.rawValue & 0x80 != 0 }
    package var isSequenced: Bool { self.rawValue & 0x40 == 0 }

    // Streams (sequenced)
    package static let open = FrameType(rawValue: 0x01)
    package static let accepted = FrameType(rawValue: 0x02)
    package static let opened = FrameType(rawValue: 0x03)
    package static let refused = FrameType(rawValue: 0x04)
    package static let data = FrameType(rawValue: 0x05)
    package static let credit = FrameType(rawValue: 0x06)
    package static let fin = FrameType(rawValue: 0x07)
    package static let reset = FrameType(rawValue: 0x08)

    // Flows (unsequenced)
    package static let datagram = FrameType(rawValue: 0x49)

    // The session itself (sequenced, stream 0)
    package static let register = FrameType(rawValue: 0x10)
    package static let registered = FrameType(rawValue: 0x11)
    package static let services = FrameType(rawValue: 0x12)
    package static let goAway = FrameType(rawValue: 0x13)
    package static let resumeWindow = FrameType(rawValue: 0x14)
    package static let gossip = FrameType(rawValue: 0x17)
    package static let peers = FrameType(rawValue: 0x95)
    package static let move = FrameType(rawValue: 0x96)
    package static let routes = FrameType(rawValue: 0x98)
    package static let node = FrameType(rawValue: 0x99)
    package static let dead = FrameType(rawValue: 0x9A)
    package static let elsewhere = FrameType(rawValue: 0x9B)
    package static let backup = FrameType(rawValue: 0x9C)
    package static let podsQuery = FrameType(rawValue: 0x9D)
    package static let pods = FrameType(rawValue: 0x9E)

    // The link (unsequenced, stream 0)
    package static let ack = FrameType(rawValue: 0x41)
    package static let ping = FrameType(rawValue: 0x42)
    package static let pong = FrameType(rawValue: 0x43)
    package static let close = FrameType(rawValue: 0x44)
    package static let quickAck = FrameType(rawValue: 0xC0)
    package static let heartbeat = FrameType(rawValue: 0xE8)

    // A control link between servers (unsequenced, stream 0)
    package static let cluster = FrameType(rawValue: 0x60)

    // A request link (unsequenced, stream 0)
    package static let request = FrameType(rawValue: 0x61)
    package static let response = FrameType(rawValue: 0x62)

    // The handshake (unsequenced, stream 0)
    package static let hello = FrameType(rawValue: 0x50)
    package static let proof = FrameType(rawValue: 0x51)
    package static let welcome = FrameType(rawValue: 0x52)

    /// The largest payload a frame of this type may have.
    package var payloadLimit: Int {
        switch self {
        case .data, .request, .response, .podsQuery, .pods: Limits.framePayload
        case .register, .registered, .services, .peers, .routes, .node, .dead, .elsewhere, .gossip, .cluster: Limits.framePayload
        case .open, .accepted, .opened, .refused, .credit, .fin, .reset, .goAway, .resumeWindow, .move, .backup:
            Limits.streamControl
        case .ack, .ping, .pong, .close, .quickAck, .heartbeat: Limits.unsequenced
        case .datagram: Limits.datagram
        case .hello: Limits.hello
        case .proof, .welcome: Limits.handshakeReply
        default: Limits.framePayload
        }
    }

    package var isKnown: Bool {
        switch self {
        case .open, .accepted, .opened, .refused, .data, .credit, .fin, .reset, .datagram: true
        case .register, .registered, .services, .goAway, .resumeWindow, .peers, .move, .backup, .gossip, .cluster: true
        case .routes, .node, .dead, .elsewhere, .podsQuery, .pods, .request, .response: true
        case .ack, .ping, .pong, .close, .quickAck, .heartbeat, .hello, .proof, .welcome: true
        default: false
        }
    }

    /// Whether the frame refers to one stream; the others use stream id 0.
    package var belongsToStream: Bool { (Self.open.rawValue...Self.reset.rawValue).contains(self.rawValue) || self == .datagram }

    /// Whether the frame may come before a link carries a session.
    package var belongsToHandshake: Bool {
        switch self {
        case .hello, .proof, .welcome, .close: true
        default: false
        }
    }
}

/// The number of a stream inside its session: odd when the dialer of the session opened it, even otherwise, never 0.
package typealias StreamID = UInt32

/// The eight bytes before every payload, big-endian: stream id u32 · type u8 · length u24.
package struct FrameHeader: Equatable, Sendable {
    package var stream: StreamID
    package var type: FrameType
    /// The payload's length in bytes, without this header.
    package var length: Int

    package init(stream: StreamID, type: FrameType, length: Int) {
        self.stream = stream
        self.type = type
        self.length = length
    }

    /// The header as one big-endian integer.
    package var packed: UInt64 {
        UInt64(self.stream) << 32 | UInt64(self.type.rawValue) << 24 | UInt64(self.length & 0xFF_FFFF)
    }

    package init(packed: UInt64) {
        self.stream = StreamID(truncatingIfNeeded: packed >> 32)
        self.type = FrameType(rawValue: UInt8(truncatingIfNeeded: packed >> 24))
        self.length = Int(packed & 0xFF_FFFF)
    }

    /// Validates the header, before any memory is allocated for its payload.
    package func check() throws(WireError) {
        guard self.type.isKnown || self.type.isOptional else {
            throw WireError(.unknownFrame, "frame type \(self.type.rawValue) is unknown and not optional")
        }
        guard self.length <= self.type.payloadLimit else {
            throw WireError(.tooLong, "frame type \(self.type.rawValue) with \(self.length) bytes of payload")
        }
        guard !self.type.isKnown || self.type.belongsToStream == (self.stream != 0) else {
            throw WireError(.unexpected, "frame type \(self.type.rawValue) on stream \(self.stream)")
        }
    }
}
