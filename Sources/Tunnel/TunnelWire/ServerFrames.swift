import NIOCore

/// Where a server is reached: a host (an IP address or a DNS name) and a port.
package struct PeerAddress: Hashable, Sendable {
    /// For a WebSocket front, its whole `wss://` URL.
    package var host: String
    /// Never 0.
    package var port: UInt16

    package init(host: String, port: UInt16) {
        self.host = host
        self.port = port
    }

    /// `host:port`, with an IPv6 address in brackets, or the URL.
    package var text: String {
        if self.host.contains("://") { return self.host }
        return self.host.contains(":") ? "[\(self.host)]:\(self.port)" : "\(self.host):\(self.port)"
    }

    package func write(into buffer: inout ByteBuffer) {
        buffer.writeWireName(self.host)
        buffer.writeInteger(self.port)
    }

    package init(reading buffer: inout ByteBuffer) throws(WireError) {
        self.host = try buffer.readWireHost("server address")
        self.port = try buffer.readWire(UInt16.self, "port")
        guard self.port != 0 else { throw WireError(.malformed, "a server address with port 0") }
    }
}

/// One server as another announces it.
package struct PeerServer: Equatable, Sendable {
    /// Empty while the announcer does not know it.
    package var name: String
    /// In order of preference. For the announcer itself, an empty list means "the address you dialled".
    package var addresses: [PeerAddress]

    package init(name: String, addresses: [PeerAddress]) {
        self.name = name
        self.addresses = Array(addresses.prefix(Limits.peerAddresses))
    }

    fileprivate func write(into buffer: inout ByteBuffer) {
        buffer.writeWireName(self.name)
        buffer.writeInteger(UInt8(self.addresses.count))
        for address in self.addresses { address.write(into: &buffer) }
    }

    fileprivate init(reading buffer: inout ByteBuffer) throws(WireError) {
        self.name = try Self.name(reading: &buffer)
        let count = Int(try buffer.readWire(UInt8.self, "address count"))
        guard count <= Limits.peerAddresses else { throw WireError(.tooLong, "\(count) addresses of a server") }
        self.addresses = []
        for _ in 0..<count { self.addresses.append(try PeerAddress(reading: &buffer)) }
    }

    /// The only name that may be empty, which means not known yet.
    private static func name(reading buffer: inout ByteBuffer) throws(WireError) -> String {
        if buffer.getInteger(at: buffer.readerIndex, as: UInt8.self) == 0 {
            buffer.moveReaderIndex(forwardBy: 1)
            return ""
        }
        return try buffer.readWireName("server name")
    }

    fileprivate var encodedLength: Int {
        2 + self.name.utf8.count + self.addresses.reduce(0) { $0 + 3 + $1.host.utf8.count }
    }
}

/// PEERS: the servers that a client may dial, the sender itself first. It replaces what the sender announced before.
package struct Peers: WirePayload, Equatable {
    package static let frameType = FrameType.peers

    /// Increases with each change within one instance of the sender; an older version must be ignored.
    package var version: UInt64
    package var servers: [PeerServer]
    /// The list names every server of the cluster, so any other is gone.
    package var isComplete = false
    /// The operator accepts that a worker depends on one server.
    package var waivesRedundancy = false

    /// Truncates the list to what fits into the frame.
    package init(version: UInt64, servers: [PeerServer], isComplete: Bool = false, waivesRedundancy: Bool = false) {
        self.waivesRedundancy = waivesRedundancy
        self.version = version
        self.servers = Self.fitting(servers)
        self.isComplete = isComplete && self.servers.count == servers.count
    }

    package func write(into buffer: inout ByteBuffer) {
        buffer.writeInteger(self.version)
        buffer.writeInteger(UInt16(self.servers.count))
        for server in self.servers { server.write(into: &buffer) }
        let flags = UInt8(flags: self.isComplete, self.waivesRedundancy)
        if flags != 0 { buffer.writeInteger(flags) }
    }

    package init(reading buffer: inout ByteBuffer) throws(WireError) {
        self.version = try buffer.readWire(UInt64.self, "peers version")
        let count = try buffer.readWireCount("servers")
        guard count <= Limits.peerServers else { throw WireError(.tooLong, "\(count) servers") }
        self.servers = []
        for _ in 0..<count { self.servers.append(try PeerServer(reading: &buffer)) }
        let flags: UInt8 = buffer.readInteger(as: UInt8.self) ?? 0
        self.isComplete = flags & 1 != 0
        self.waivesRedundancy = flags & 2 != 0
    }

    /// As many servers as one frame holds: 64, or 28 if all names and addresses have the maximum length.
    private static func fitting(_ servers: [PeerServer]) -> [PeerServer] {
        var room = Limits.framePayload - 11
        return Array(
            servers.prefix(Limits.peerServers).prefix { server in
                room -= server.encodedLength
                return room >= 0
            })
    }
}

/// MOVE: a hint that new streams should be opened at another server.
package struct Move: WirePayload, Equatable {
    package static let frameType = FrameType.move

    /// The name of the server to prefer.
    package var server: String

    package init(server: String) { self.server = server }

    package func write(into buffer: inout ByteBuffer) { buffer.writeWireName(self.server) }

    package init(reading buffer: inout ByteBuffer) throws(WireError) { self.server = try buffer.readWireName("server name") }
}

extension [PeerAddress] {
    /// The first of each address keeps its place.
    package var distinct: [PeerAddress] {
        var seen = Set<PeerAddress>()
        return self.filter { seen.insert($0).inserted }
    }
}
