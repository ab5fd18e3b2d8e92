import NIOCore

/// What a stream carries: the bytes of a TCP connection, or the datagrams of a UDP flow.
package enum TransportProtocol: String, Sendable {
    case tcp
    case udp
}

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
    /// address. For a relayed stream to a service: the client that asked for it.
    package var client: String?
    /// For a relayed stream to a service: how `client` has proved its name.
    package var credential: ClientCredential?
    /// `udp` asks for a flow of datagrams.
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

    /// The fixed fields, then for some streams the client's name, then the options. A relayed stream to `10.0.0.7:10250` through
    /// the client `w1` is `[address, flags, source] ["w1"] [options]`; one to a service has its client among the options.
    package func write(into buffer: inout ByteBuffer) {
        self.writeWithoutClient(into: &buffer)
        let options: ByteBuffer = self.encodedOptions
        // Before options, an empty name holds the place.
        let isNameNeeded: Bool = self.client != nil || options.readableBytes > 0
        if self.hasClientField, isNameNeeded { buffer.writeWireName(self.client ?? "") }
        buffer.writeImmutableBuffer(options)
    }

    package init(reading buffer: inout ByteBuffer) throws(WireError) {
        try self.init(readingWithoutClient: &buffer)
        // The name may be empty or missing.
        if self.hasClientField { self.client = try? buffer.readWireName("client") }
        try self.readOptions(from: &buffer)
    }

    /// The encoding in a handoff, where other fields follow.
    package func writeWithoutClient(into buffer: inout ByteBuffer) {
        self.destination.write(into: &buffer)
        buffer.writeInteger((self.isRelayed ? Self.relayedBit : 0) | (self.isPod ? Self.podBit : 0))
        buffer.writeWireText(self.source)
    }

    package init(readingWithoutClient buffer: inout ByteBuffer) throws(WireError) {
        self.destination = try Destination(reading: &buffer)
        let flags = try buffer.readWire(UInt8.self, "relayed flag")
        self.isPod = self.destination.isAddress && flags & Self.podBit != 0
        // Any other bit counts as relayed, which is the safe side: such a stream is never passed on again.
        let otherBits: UInt8 = self.isPod ? flags & ~Self.podBit : flags
        self.isRelayed = otherBits != 0
        self.source = try buffer.readWireText("source")
    }

    private static let relayedBit: UInt8 = 1
    /// Beside the relayed flag and not an option, so that a handoff keeps it.
    private static let podBit: UInt8 = 2

    private var hasClientField: Bool { self.isRelayed && self.destination.isAddress }
}

/// The options at the end of an OPEN. Each is a u8 tag, a u8 length and a value.
extension Open {
    private enum Tag: UInt8 {
        case datagrams = 1
        case dialled = 4
        case client = 5
        case credential = 6
    }

    var encodedOptions: ByteBuffer {
        var options = ByteBuffer()
        if self.transport == .udp { Self.write(.datagrams, ByteBuffer(), into: &options) }
        if let dialled { Self.write(.dialled, ByteBuffer(string: WireText.clean(dialled)), into: &options) }
        if !self.destination.isAddress { self.writeClientOptions(into: &options) }
        return options
    }

    /// A handoff appends these to a relayed stream, so that the next process can apply its policy to it.
    package func writeClientOptions(into buffer: inout ByteBuffer) {
        guard self.isRelayed, let client else { return }
        Self.write(.client, ByteBuffer(bytes: client.utf8.prefix(Limits.name)), into: &buffer)
        guard let credential else { return }
        var value = ByteBuffer()
        ClientCredential.write(credential, into: &value)
        Self.write(.credential, value, into: &buffer)
    }

    private static func write(_ tag: Tag, _ value: ByteBuffer, into buffer: inout ByteBuffer) {
        buffer.writeMultipleIntegers(tag.rawValue, UInt8(value.readableBytes))
        buffer.writeImmutableBuffer(value)
    }

    /// Skips unknown options, and ignores trailing bytes that do not form one.
    package mutating func readOptions(from buffer: inout ByteBuffer) throws(WireError) {
        while let tag = buffer.readInteger(as: UInt8.self), var value = buffer.readLengthPrefixedSlice(as: UInt8.self) {
            switch Tag(rawValue: tag) {
            case .datagrams where value.readableBytes == 0: self.transport = .udp
            case .dialled: self.dialled = WireText.clean(value.readableBytesView)
            case .client where self.isRelayed && self.client == nil:
                let name = String(buffer: value)
                guard WireName.isValid(name) else {
                    throw WireError(.malformed, "the client of a relayed stream has an invalid name")
                }
                self.client = name
            case .credential where self.client != nil && !self.destination.isAddress: self.credential = .read(from: &value)
            default: break
            }
        }
    }
}
