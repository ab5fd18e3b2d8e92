import NIOCore

/// The target of a stream.
package enum Destination: Hashable, Sendable {
    /// A service that the server offers; only clients open these.
    case service(String)
    /// An exposure of a client; these travel only towards clients.
    case exposure(client: String, name: String)
    /// A host and port that a client's routes cover, or one of the pod network. Only the latter may come from a client.
    case address(host: String, port: UInt16)
    /// The link port of a peer, for a client's link that is forwarded to it.
    case link

    /// Stands for all pods when a path is chosen: they are too many to be tracked one by one.
    package static let anyPod = Destination.address(host: "", port: 0)

    package var isAddress: Bool { if case .address = self { true } else { false } }

    package func write(into buffer: inout ByteBuffer) {
        switch self {
        case .service(let name):
            buffer.writeInteger(UInt8(1))
            buffer.writeWireName(name)
        case .exposure(let client, let name):
            buffer.writeInteger(UInt8(2))
            buffer.writeWireName(client)
            buffer.writeWireName(name)
        case .address(let host, let port):
            buffer.writeInteger(UInt8(3))
            buffer.writeWireName(host)
            buffer.writeInteger(port)
        case .link: buffer.writeInteger(UInt8(4))
        }
    }

    package init(reading buffer: inout ByteBuffer) throws(WireError) {
        switch try buffer.readWire(UInt8.self, "destination kind") {
        case 1: self = .service(try buffer.readWireName("service"))
        case 2: self = .exposure(client: try buffer.readWireName("client"), name: try buffer.readWireName("exposure"))
        case 3: self = .address(host: try buffer.readWireHost("host"), port: try buffer.readWire(UInt16.self, "port"))
        case 4: self = .link
        case let kind: throw WireError(.malformed, "unknown kind of destination \(kind)")
        }
    }
}

/// OPEN: asks the other end for a stream. Answered by ACCEPTED at once, then by OPENED or REFUSED.
package struct Open: WirePayload, Equatable {
    package static let frameType = FrameType.open

    package var destination: Destination
    /// True if another server relayed this. It is then served here or refused, never relayed again.
    package var isRelayed: Bool
    /// The address of the program that connected, for logs and the PROXY header.
    package var source: String
    /// The address that it connected to, for the PROXY header.
    package var dialled: String?
    /// For a relayed stream to an address: the client that the first server routed it to, since two clients may claim the same
    /// address.
    package var client: String?
    /// `udp` asks for a flow of datagrams. Only for an end with ``HelloCapability/datagrams``; others would dial TCP.
    package var transport = TransportProtocol.tcp
    /// Of the pod network. `source` is then the address that the target is to see.
    package var isPod = false

    package init(
        destination: Destination, isRelayed: Bool = false, source: String, client: String? = nil,
        transport: TransportProtocol = .tcp
    ) {
        self.transport = transport
        self.destination = destination
        self.isRelayed = isRelayed
        self.source = source
        self.client = client
    }

    package func write(into buffer: inout ByteBuffer) {
        self.writeWithoutClient(into: &buffer)
        let options = self.encodedOptions
        if self.namesClient, self.client != nil || options.readableBytes > 0 { buffer.writeWireName(self.client ?? "") }
        buffer.writeImmutableBuffer(options)
    }

    package init(reading buffer: inout ByteBuffer) throws(WireError) {
        try self.init(readingWithoutClient: &buffer)
        if self.namesClient { self.client = try? buffer.readWireName("client") }
        try self.readOptions(from: &buffer)
    }

    /// The encoding in a handoff, where other fields follow.
    package func writeWithoutClient(into buffer: inout ByteBuffer) {
        self.destination.write(into: &buffer)
        buffer.writeInteger(UInt8(self.isRelayed ? 1 : 0) | (self.isPod ? Self.podBit : 0))
        buffer.writeWireText(self.source)
    }

    package init(readingWithoutClient buffer: inout ByteBuffer) throws(WireError) {
        self.destination = try Destination(reading: &buffer)
        let flags = try buffer.readWire(UInt8.self, "relayed flag")
        self.isPod = self.destination.isAddress && flags & Self.podBit != 0
        self.isRelayed = (self.isPod ? flags & ~Self.podBit : flags) != 0
        self.source = try buffer.readWireText("source")
    }

    /// Beside the relayed flag and not an option, so that a handoff keeps it.
    private static let podBit: UInt8 = 2

    private var namesClient: Bool { self.isRelayed && self.destination.isAddress }
}

/// Why an OPEN was not served.
package enum RefusalCode: UInt16, Sendable, CaseIterable {
    case unknownDestination = 1
    case forbidden = 2
    /// The memory budget or the stream limit is exhausted.
    case busy = 3
    case draining = 4
    /// The health check says that the target is down.
    case unhealthy = 5
    case connectionRefused = 6
    case timedOut = 7
    case unreachable = 8
    /// A relayed stream reached a server that has no session with the client.
    case notHere = 9
    case other = 10

    /// For metrics labels and logs.
    package var label: String {
        switch self {
        case .unknownDestination: "unknown_destination"
        case .forbidden: "forbidden"
        case .busy: "busy"
        case .draining: "draining"
        case .unhealthy: "unhealthy"
        case .connectionRefused: "connection_refused"
        case .timedOut: "timed_out"
        case .unreachable: "unreachable"
        case .notHere: "not_here"
        case .other: "other"
        }
    }
}

/// REFUSED: the stream could not be opened.
package struct Refusal: WirePayload, Equatable, Error, CustomStringConvertible {
    package static let frameType = FrameType.refused

    package var code: RefusalCode
    /// Printable, at most 200 bytes.
    package var reason: String

    package init(_ code: RefusalCode, _ reason: String) {
        self.code = code
        self.reason = WireText.clean(reason)
    }

    package func write(into buffer: inout ByteBuffer) {
        buffer.writeInteger(self.code.rawValue)
        buffer.writeWireText(self.reason)
    }

    package init(reading buffer: inout ByteBuffer) throws(WireError) {
        self.code = RefusalCode(rawValue: try buffer.readWire(UInt16.self, "refusal code")) ?? .other
        self.reason = try buffer.readWireText("refusal reason")
    }

    package var description: String { "\(self.code.label): \(self.reason)" }
}

/// Why an open stream was reset.
package enum ResetCode: UInt16, Sendable, CaseIterable {
    /// The program on the sender's side reset its connection (an RST).
    case connectionReset = 1
    /// The opener no longer wants the stream.
    case cancelled = 2
    /// The stream's session ended.
    case sessionEnded = 3
    /// A drain reached its deadline.
    case drained = 4
    /// The destination is no longer allowed or no longer configured.
    case withdrawn = 5
    case other = 6

    /// For metrics labels and logs.
    package var label: String {
        switch self {
        case .connectionReset: "connection_reset"
        case .cancelled: "cancelled"
        case .sessionEnded: "session_ended"
        case .drained: "drained"
        case .withdrawn: "withdrawn"
        case .other: "other"
        }
    }
}

/// RESET: both directions end at once; data in flight may be lost.
package struct Reset: WirePayload, Equatable {
    package static let frameType = FrameType.reset
    package var code: ResetCode

    package init(_ code: ResetCode) { self.code = code }

    package func write(into buffer: inout ByteBuffer) { buffer.writeInteger(self.code.rawValue) }

    package init(reading buffer: inout ByteBuffer) throws(WireError) {
        self.code = ResetCode(rawValue: try buffer.readWire(UInt16.self, "reset code")) ?? .other
    }
}

/// The stream frames that have no `WirePayload` type.
package enum StreamFrames {
    package static func empty(_ type: FrameType, stream: StreamID) -> ByteBuffer {
        var buffer = ByteBufferAllocator().buffer(capacity: Limits.frameHeader)
        buffer.writeInteger(FrameHeader(stream: stream, type: type, length: 0).packed)
        return buffer
    }

    /// The size of a whole CREDIT frame, in bytes.
    package static let creditLength = Limits.frameHeader + 4

    /// CREDIT: `bytes` more may be sent on the stream.
    ///
    /// - Parameter buffer: an empty one to write it into.
    package static func credit(
        _ bytes: UInt32, stream: StreamID, in buffer: consuming ByteBuffer = ByteBufferAllocator().buffer(capacity: creditLength)
    ) -> ByteBuffer {
        buffer.writeInteger(FrameHeader(stream: stream, type: .credit, length: 4).packed)
        buffer.writeInteger(bytes)
        return buffer
    }
}
