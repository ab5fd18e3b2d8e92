import NIOCore
import TunnelSession
import TunnelWire

extension HandoffKind {
    /// Length-prefixed entries with the state of connections that is not in their sessions.
    package static let connections = HandoffKind(rawValue: 0x0201)
    /// Raw bytes, whose meaning and lengths are given by the preceding records.
    package static let bytes = HandoffKind(rawValue: 0x0202)
}

/// Writes a handoff in chunks.
package struct HandoffOutput {
    private var writer: HandoffWriter
    private var pending = ByteBuffer()
    private let sink: (ByteBuffer) throws -> Void

    private static let piece = 256 << 10

    /// - Parameters:
    ///   - software: the version of this program.
    ///   - sink: receives the chunks in order.
    package init(software: String, sink: @escaping (ByteBuffer) throws -> Void) {
        self.writer = HandoffWriter(software: software)
        self.sink = sink
    }

    package mutating func append(_ record: HandoffRecord) throws {
        try self.flushBytes()
        self.writer.append(record)
        try self.drain()
    }

    /// Appends raw bytes, split over as many `bytes` records as needed.
    package mutating func append(_ bytes: ByteBuffer) throws {
        var rest = bytes
        while let piece = rest.readSlice(length: min(rest.readableBytes, Self.piece)), piece.readableBytes > 0 {
            self.pending.writeImmutableBuffer(piece)
            if self.pending.readableBytes >= Self.piece { try self.flushBytes() }
        }
    }

    package mutating func finish() throws {
        try self.flushBytes()
        self.writer.finish()
        try self.drain()
    }

    private mutating func flushBytes() throws {
        guard self.pending.readableBytes > 0 else { return }
        self.writer.append(HandoffRecord(.bytes, self.pending))
        self.pending = ByteBuffer()
        try self.drain()
    }

    private mutating func drain() throws {
        for piece in self.writer.takeOutput() { try self.sink(piece) }
    }
}

// MARK: - Sessions and connections

extension HandoffOutput {
    package mutating func append(_ driver: FrozenDriver) throws {
        for record in FrozenSessionEncoder(driver.session) { try self.append(record) }
        try self.append(driver.connections)
    }

    /// ```
    /// connections  count u32, then the entries, over as many records as needed
    /// entry        length u16 · id u32 · flags u8 · age (ns) u64 · OPEN
    ///              · cookie, pair, bytes read, bytes written u64 · unsent, unread u32   (with a socket)
    /// bytes        unsent and unread of each connection
    /// ```
    package mutating func append(_ connections: [FrozenConnection]) throws {
        var payload = ByteBuffer(integer: UInt32(connections.count))
        for connection in connections {
            if payload.readableBytes >= Self.piece {
                try self.append(HandoffRecord(.connections, payload))
                payload = ByteBuffer()
            }
            connection.write(into: &payload)
        }
        try self.append(HandoffRecord(.connections, payload))
        for case let socket? in connections.map(\.socket) {
            try self.append(socket.unsent)
            try self.append(socket.unread)
        }
    }

    /// Layout, all in `bytes` records: five u64 (fragment count, credit, peer's credit, owed credit, length of the incomplete
    /// message), the length (u32) and last flag (u8) of each fragment, then the fragments and the incomplete message.
    package mutating func append(_ gossipChannel: GossipChannel.Frozen) throws {
        var head = ByteBuffer()
        let numbers = [
            gossipChannel.fragments.count, gossipChannel.credit, gossipChannel.peerCredit, gossipChannel.owedCredit,
            gossipChannel.incomplete.readableBytes,
        ]
        for number in numbers { head.writeInteger(UInt64(clamping: number)) }
        for fragment in gossipChannel.fragments {
            head.writeInteger(UInt32(fragment.bytes.readableBytes))
            head.writeInteger(UInt8(fragment.isLast ? 1 : 0))
        }
        try self.append(head)
        for fragment in gossipChannel.fragments { try self.append(fragment.bytes) }
        try self.append(gossipChannel.incomplete)
    }
}

struct FrozenConnectionFlags: OptionSet {
    var rawValue: UInt8

    static let isOpenedHere = FrozenConnectionFlags(rawValue: 1)
    static let isOpen = FrozenConnectionFlags(rawValue: 2)
    static let hasSocket = FrozenConnectionFlags(rawValue: 4)
    static let sawEnd = FrozenConnectionFlags(rawValue: 8)
    static let isOutputClosed = FrozenConnectionFlags(rawValue: 16)
    static let finishWhenDrained = FrozenConnectionFlags(rawValue: 32)
    static let isPairReset = FrozenConnectionFlags(rawValue: 64)
}

extension FrozenConnection {
    private var flags: FrozenConnectionFlags {
        var flags: FrozenConnectionFlags = []
        if self.isOpenedHere { flags.insert(.isOpenedHere) }
        if self.isOpen { flags.insert(.isOpen) }
        guard let socket else { return flags }
        flags.insert(.hasSocket)
        if socket.sawEnd { flags.insert(.sawEnd) }
        if socket.isOutputClosed { flags.insert(.isOutputClosed) }
        if socket.finishWhenDrained { flags.insert(.finishWhenDrained) }
        // The other end may have been reset since this one was frozen, because event loops stop one after the other.
        if socket.isPairReset || socket.mark?.isRaised == true { flags.insert(.isPairReset) }
        return flags
    }

    fileprivate func write(into payload: inout ByteBuffer) {
        var entry = ByteBuffer()
        entry.writeInteger(self.id)
        entry.writeInteger(self.flags.rawValue)
        entry.writeInteger(UInt64(clamping: self.age.wholeNanoseconds))
        self.open.writeWithoutClient(into: &entry)
        if let socket {
            for number in [socket.cookie, socket.pair, socket.bytesRead, socket.bytesWritten] { entry.writeInteger(number) }
            entry.writeInteger(UInt32(socket.unsent.readableBytes))
            entry.writeInteger(UInt32(socket.unread.readableBytes))
        }
        self.open.writeClientOptions(into: &entry)
        payload.writeInteger(UInt16(entry.readableBytes))
        payload.writeBuffer(&entry)
    }
}
