import ClusterAPI
import NIOCore
import TunnelWire

/// The versions that a server has of each owner's entries.
package struct RegistryDigest: Equatable, Sendable {
    /// The sender's progress with one owner.
    package struct Owner: Equatable, Sendable {
        package var name: ServerName
        package var generation: UInt64
        /// The sender has every entry up to this version.
        package var version: UInt64
        /// The sender's entries are those that the owner had at this version or later. Higher than `version` only during a reset;
        /// a peer that has collected tombstones above it must start a new reset.
        package var asOf: UInt64
        /// Tombstones up to this version are collected.
        package var collected: UInt64
        /// The owner has been gone for so long that the sender dropped its entries and does not want them back.
        package var isForgotten: Bool

        package init(
            name: ServerName, generation: UInt64, version: UInt64, asOf: UInt64? = nil, collected: UInt64,
            isForgotten: Bool = false
        ) {
            self.name = name
            self.generation = generation
            self.version = version
            self.asOf = asOf ?? version
            self.collected = collected
            self.isForgotten = isForgotten
        }

        fileprivate func write(into buffer: inout ByteBuffer) {
            buffer.writePackedName(self.name)
            buffer.writeInteger(UInt8(self.isForgotten ? 1 : 0) | UInt8(self.asOf != self.version ? 2 : 0))
            buffer.writeInteger(self.generation)
            buffer.writeInteger(self.version)
            buffer.writeInteger(self.collected)
            if self.asOf != self.version { buffer.writeInteger(self.asOf) }
        }

        fileprivate init(reading buffer: inout ByteBuffer) throws(WireError) {
            self.name = try buffer.readPackedName("owner")
            let flags = try buffer.readWire(UInt8.self, "owner flags")
            self.isForgotten = flags & 1 != 0
            self.generation = try buffer.readClusterNumber("generation")
            self.version = try buffer.readClusterNumber("version")
            self.collected = try buffer.readClusterNumber("collected version")
            self.asOf = flags & 2 != 0 ? try buffer.readClusterNumber("version of a reset") : self.version
            guard self.version <= self.asOf, self.collected <= self.asOf else {
                throw WireError(.malformed, "a digest whose versions contradict each other")
            }
        }
    }

    /// Sorted by name, without duplicates. Owners beyond `RegistryLimits.owners` are not sent.
    package var owners: [Owner]
    /// The receiver is to answer with its own digest if the sender knows something that it lacks.
    package var wantsDigest: Bool
    /// The sender asks for the receiver's own entries alone, because it asks the other owners as well.
    package var asksForOwn: Bool

    package init(owners: [Owner], wantsDigest: Bool, asksForOwn: Bool = false) {
        self.owners = owners
        self.wantsDigest = wantsDigest
        self.asksForOwn = asksForOwn
    }

    fileprivate func write(into buffer: inout ByteBuffer) {
        buffer.writeInteger(UInt8(self.wantsDigest ? 1 : 0) | UInt8(self.asksForOwn ? 2 : 0))
        let owners = self.owners.prefix(RegistryLimits.owners)
        buffer.writeInteger(UInt16(owners.count))
        for owner in owners { owner.write(into: &buffer) }
    }

    fileprivate init(reading buffer: inout ByteBuffer) throws(WireError) {
        let flags = try buffer.readWire(UInt8.self, "digest flags")
        self.wantsDigest = flags & 1 != 0
        self.asksForOwn = flags & 2 != 0
        let count = try buffer.readRegistryOwnerCount()
        self.owners = []
        for _ in 0..<count {
            let owner = try Owner(reading: &buffer)
            if let last = self.owners.last, last.name >= owner.name {
                throw WireError(.malformed, "a digest that is out of order at \(owner.name)")
            }
            self.owners.append(owner)
        }
    }
}

/// One entry in a delta; without a record it is a tombstone.
package struct RegistryEntry: Equatable, Sendable {
    package var key: RegistryKey
    package var version: UInt64
    package var record: RegistryRecord?

    package init(key: RegistryKey, version: UInt64, record: RegistryRecord?) {
        self.key = key
        self.version = version
        self.record = record
    }

    package func encoded() -> [UInt8] {
        var buffer = ByteBuffer()
        self.write(into: &buffer)
        return Array(buffer.readableBytesView)
    }

    /// The encoded size in bytes.
    package var size: Int {
        var buffer = self.encodedBuffer()
        return self.size(completing: &buffer)
    }

    private func encodedBuffer() -> ByteBuffer {
        // Enough for most, so that it does not grow step by step.
        var buffer = ByteBufferAllocator().buffer(capacity: 512)
        self.write(into: &buffer)
        return buffer
    }

    /// The credential stands at the end of the delta, but takes room there.
    private func size(completing buffer: inout ByteBuffer) -> Int {
        if case .client(let client)? = self.record { ClientCredential.write(client.credential, into: &buffer) }
        return buffer.writerIndex
    }

    /// The encoded size, or nil if a peer would reject the entry: for an invalid name, a record of the wrong kind, or its length.
    package var sendableSize: Int? {
        guard self.record.map({ $0.kind == self.key.kind }) ?? true else { return nil }
        var buffer = self.encodedBuffer()
        guard buffer.readableBytes <= RegistryLimits.entry, var decoded = try? RegistryEntry(reading: &buffer) else { return nil }
        if case .client(var client)? = decoded.record, case .client(let own)? = self.record {
            client.credential = own.credential
            decoded.record = .client(client)
        }
        return decoded == self ? self.size(completing: &buffer) : nil
    }

    fileprivate func write(into buffer: inout ByteBuffer) {
        self.key.write(into: &buffer)
        buffer.writeInteger(self.version)
        buffer.writeInteger(UInt8(self.record == nil ? 0 : 1))
        self.record?.write(into: &buffer)
    }

    fileprivate init(reading buffer: inout ByteBuffer) throws(WireError) {
        let start = buffer.readableBytes
        self.key = try RegistryKey(reading: &buffer)
        self.version = try buffer.readClusterNumber("entry version")
        let hasRecord = try buffer.readWire(UInt8.self, "entry flags") & 1 != 0
        self.record = hasRecord ? try RegistryRecord(self.key.kind, reading: &buffer) : nil
        guard start - buffer.readableBytes <= RegistryLimits.entry else {
            throw WireError(.tooLong, "a registry entry of \(start - buffer.readableBytes) bytes")
        }
    }
}

/// Entries, in the order of their versions.
package struct RegistryDelta: Equatable, Sendable {
    /// Entries of one owner: all that it has in (base, upTo], as of version `asOf`.
    package struct Part: Equatable, Sendable {
        package var owner: ServerName
        package var generation: UInt64
        /// The part applies only if the receiver has every entry up to this version.
        package var base: UInt64
        /// After applying it, the receiver has every entry up to this version.
        package var upTo: UInt64
        /// The sender's version when it built the part; equal to `upTo` if nothing follows.
        package var asOf: UInt64
        package var collected: UInt64
        /// Sorted by ascending version.
        package var entries: [RegistryEntry]

        package init(
            owner: ServerName, generation: UInt64, base: UInt64, upTo: UInt64, asOf: UInt64, collected: UInt64,
            entries: [RegistryEntry]
        ) {
            self.owner = owner
            self.generation = generation
            self.base = base
            self.upTo = upTo
            self.asOf = asOf
            self.collected = collected
            self.entries = entries
        }

        /// The part starts at version 0, so it may replace everything that the receiver has of this owner.
        package var isReset: Bool { self.base == 0 }

        /// The most bytes that a part takes besides its entries.
        package static let header = 1 + 2 * ((Limits.name + 2) / 3) + 5 * 8 + 2

        fileprivate func write(into buffer: inout ByteBuffer) {
            buffer.writePackedName(self.owner)
            for number in [self.generation, self.base, self.upTo, self.asOf, self.collected] { buffer.writeInteger(number) }
            let entries = self.entries.prefix(Int(UInt16.max))
            buffer.writeInteger(UInt16(entries.count))
            for entry in entries { entry.write(into: &buffer) }
        }

        fileprivate init(reading buffer: inout ByteBuffer) throws(WireError) {
            self.owner = try buffer.readPackedName("owner")
            self.generation = try buffer.readClusterNumber("generation")
            self.base = try buffer.readClusterNumber("base")
            self.upTo = try buffer.readClusterNumber("version")
            self.asOf = try buffer.readClusterNumber("latest version")
            self.collected = try buffer.readClusterNumber("collected version")
            guard self.base <= self.upTo, self.upTo <= self.asOf, self.collected <= self.asOf else {
                throw WireError(.malformed, "a delta of \(self.owner) whose versions contradict each other")
            }
            let count = Int(try buffer.readWire(UInt16.self, "entry count"))
            self.entries = []
            var last = self.base
            for _ in 0..<count {
                let entry = try RegistryEntry(reading: &buffer)
                guard entry.version > last, entry.version <= self.upTo else {
                    throw WireError(.malformed, "a delta of \(self.owner) that is out of order")
                }
                last = entry.version
                self.entries.append(entry)
            }
        }
    }

    package var parts: [Part]
    /// The answer was truncated; the receiver should ask again.
    package var hasMore: Bool

    private static let hasMoreFlag: UInt8 = 1
    /// Without this flag, version 0.8.0 takes only the sender's own entries.
    private static let trustedFlag: UInt8 = 2
    /// Entries were left out. Version 0.8.0 does that until its control link is up.
    private static let incompleteFlag: UInt8 = 4

    package init(parts: [Part], hasMore: Bool = false) {
        self.parts = parts
        self.hasMore = hasMore
    }

    fileprivate func write(into buffer: inout ByteBuffer) {
        buffer.writeInteger((self.hasMore ? Self.hasMoreFlag : 0) | Self.trustedFlag)
        let parts = self.parts.prefix(RegistryLimits.owners)
        buffer.writeInteger(UInt16(parts.count))
        for part in parts { part.write(into: &buffer) }
        var credentials: [ClientCredential?] = []
        for case .client(let client)? in parts.flatMap(\.entries).map(\.record) { credentials.append(client.credential) }
        guard credentials.contains(where: { $0 != nil }) else { return }
        for credential in credentials { ClientCredential.write(credential, into: &buffer) }
    }

    fileprivate init(reading buffer: inout ByteBuffer) throws(WireError) {
        let flags = try buffer.readWire(UInt8.self, "delta flags")
        self.hasMore = flags & Self.hasMoreFlag != 0
        let count = try buffer.readRegistryOwnerCount()
        self.parts = []
        for _ in 0..<count { self.parts.append(try Part(reading: &buffer)) }
        for part in self.parts.indices where buffer.readableBytes > 0 {
            for (index, entry) in self.parts[part].entries.enumerated() {
                guard case .client(var client)? = entry.record else { continue }
                client.credential = .read(from: &buffer)
                self.parts[part].entries[index].record = .client(client)
            }
        }
        // The next exchange of digests fetches them again.
        if flags & Self.incompleteFlag != 0 { self.parts = [] }
    }
}

/// The messages of the registry's anti-entropy protocol.
package enum RegistryMessage: Equatable, Sendable {
    /// The sender's version of each owner. The answer is the entries that it lacks.
    case digest(RegistryDigest)
    case delta(RegistryDelta)

    package func write(into buffer: inout ByteBuffer) {
        switch self {
        case .digest(let digest):
            buffer.writeInteger(UInt8(1))
            digest.write(into: &buffer)
        case .delta(let delta):
            buffer.writeInteger(UInt8(2))
            delta.write(into: &buffer)
        }
    }

    package init(reading buffer: inout ByteBuffer) throws(WireError) {
        switch try buffer.readWire(UInt8.self, "kind of registry message") {
        case 1: self = .digest(try RegistryDigest(reading: &buffer))
        case 2: self = .delta(try RegistryDelta(reading: &buffer))
        case let kind: throw WireError(.malformed, "unknown kind of registry message \(kind)")
        }
    }
}

extension ByteBuffer {
    fileprivate mutating func readRegistryOwnerCount() throws(WireError) -> Int {
        let count = Int(try self.readWire(UInt16.self, "owner count"))
        guard count <= RegistryLimits.owners else { throw WireError(.tooLong, "\(count) owners of registry entries") }
        return count
    }
}
