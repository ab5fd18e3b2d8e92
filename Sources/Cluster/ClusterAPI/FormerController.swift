import NIOCore
import TunnelWire

/// The record of a controller that the cluster no longer expects. Gossip and `cluster.peers` would otherwise go on listing it.
/// The record is deleted when a controller of that name becomes a voter.
package struct FormerController: Equatable, Sendable {
    package enum Fate: Equatable, Sendable {
        /// The controller was declared gone. If it returns, it is a learner.
        case gone
        /// The controller was removed with this voter id. If it returns with the same id, it stops serving.
        case removed(voter: WireID)
        /// A restore has left it behind. It may only be cut off.
        case lost
        /// The controller ran without a leader during a restore, and the operator has agreed that it follows.
        case survived(installation: WireID)
    }

    static let directory: String = "former"

    package var fate: Fate
    /// Where its peers have dialled it, the latest first.
    package var addresses: [PeerAddress]
    /// The controller's voter id when a restore left it behind. A later removal refers to this id.
    package var voter: WireID?

    package init(_ fate: Fate, addresses: [PeerAddress]) {
        self.fate = fate
        self.addresses = addresses
    }

    package static func key(_ name: ServerName) -> String { "\(Self.directory)/\(name)" }

    /// The installation that follows a restore; nil for any other fate.
    package var survivor: WireID? {
        guard case .survived(let installation) = self.fate else { return nil }
        return installation
    }

    /// The record has as many of the addresses as fit.
    package var bytes: [UInt8] {
        var buffer = ByteBuffer()
        switch self.fate {
        case .gone: buffer.writeInteger(UInt8(1))
        case .removed(let voter):
            buffer.writeInteger(UInt8(2))
            voter.write(into: &buffer)
        case .lost: buffer.writeInteger(UInt8(3))
        case .survived(let installation):
            buffer.writeInteger(UInt8(4))
            installation.write(into: &buffer)
        }
        buffer.writeInteger(UInt8(clamping: self.addresses.count))
        for address in self.addresses { address.write(into: &buffer) }
        self.voter?.write(into: &buffer)
        guard buffer.readableBytes > RecordLimits.value else { return Array(buffer.readableBytesView) }
        var shorter: FormerController = self
        shorter.addresses.removeLast()
        return shorter.bytes
    }

    init(reading buffer: inout ByteBuffer) throws(WireError) {
        switch try buffer.readWire(UInt8.self, "fate") {
        case 1: self.fate = .gone
        case 2: self.fate = .removed(voter: try WireID(reading: &buffer))
        case 3: self.fate = .lost
        case 4: self.fate = .survived(installation: try WireID(reading: &buffer))
        case let fate: throw WireError(.malformed, "unknown fate \(fate)")
        }
        self.addresses = []
        for _ in 0..<(try buffer.readWire(UInt8.self, "address count")) {
            self.addresses.append(try PeerAddress(reading: &buffer))
        }
        self.voter = try? WireID(reading: &buffer)
    }
}

extension Records {
    /// Like any record, one that cannot be decoded counts as absent.
    package func formerController(_ name: ServerName) -> FormerController? {
        guard let bytes = self[FormerController.key(name)] else { return nil }
        var buffer = ByteBuffer(bytes: bytes)
        return try? FormerController(reading: &buffer)
    }

    package var formerControllers: [ServerName: FormerController] {
        var all: [ServerName: FormerController] = [:]
        for key in self.keys(in: FormerController.directory) {
            let name = String(key.dropFirst(FormerController.key("").count))
            all[name] = self.formerController(name)
        }
        return all
    }

    /// The voter ids of the controllers that are to stop serving.
    package var removedVoters: Set<WireID> {
        Set(self.formerControllers.values.compactMap { if case .removed(let id) = $0.fate { id } else { nil } })
    }

    /// Where the controllers that made the restored backups were dialled, the latest first.
    package var origins: [PeerAddress] {
        get {
            var buffer = ByteBuffer(bytes: self[Timeline.originKey] ?? [])
            return (try? FormerController(reading: &buffer))?.addresses ?? []
        }
        set { self[Timeline.originKey] = newValue.isEmpty ? nil : FormerController(.lost, addresses: newValue).bytes }
    }

    package func hasRemoved(_ voter: Voter) -> Bool { self.formerController(voter.name)?.fate == .removed(voter: voter.id) }
}
