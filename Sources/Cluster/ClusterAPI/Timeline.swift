import NIOCore
import TunnelWire

/// The history that begins with a restore. It is one of the replicated records, so every server that follows the restored one
/// has it. A cluster that was never restored has none.
package struct Timeline: Equatable, Sendable {
    package static let recordKey: String = "restore/timeline"
    /// See `Records.origins`.
    static let originKey: String = "restore/origin"

    /// The high half is the term that the restore has set.
    package var id: WireID
    /// The timeline of the state that was restored.
    package var parent: WireID?
    /// How far that state had got.
    package var base: CommitIndex
    /// False if a controller has restored its own state, and so admits no worker that it did not admit before.
    package var isFromBackup: Bool
    /// Whether the restored machine has an address that it advertises.
    package var isAtOwnAddress: Bool

    package init(id: WireID, parent: WireID?, base: CommitIndex, isFromBackup: Bool, isAtOwnAddress: Bool) {
        self.id = id
        self.parent = parent
        self.base = base
        self.isFromBackup = isFromBackup
        self.isAtOwnAddress = isAtOwnAddress
    }

    /// The time of the restore, in milliseconds since 1970.
    package var term: UInt64 { self.id.high }

    /// Whether no leader has written to a state of this timeline that is at `ballot`.
    package func isUntouched(at ballot: Ballot) -> Bool { ballot.term <= self.term }

    package var bytes: [UInt8] {
        var buffer = ByteBuffer()
        self.write(into: &buffer)
        return Array(buffer.readableBytesView)
    }

    func write(into buffer: inout ByteBuffer) {
        self.id.write(into: &buffer)
        self.base.write(into: &buffer)
        buffer.writeInteger(UInt8(flags: self.parent != nil, self.isFromBackup, self.isAtOwnAddress))
        self.parent?.write(into: &buffer)
    }

    init(reading buffer: inout ByteBuffer) throws(WireError) {
        self.id = try WireID(reading: &buffer)
        self.base = try CommitIndex(reading: &buffer)
        let flags: UInt8 = try buffer.readWire(UInt8.self, "timeline flags")
        self.parent = flags & 1 == 0 ? nil : try WireID(reading: &buffer)
        self.isFromBackup = flags & 2 != 0
        self.isAtOwnAddress = flags & 4 != 0
    }
}

extension Records {
    /// Like any record, one that cannot be decoded counts as absent.
    package var timeline: Timeline? {
        guard let bytes = self[Timeline.recordKey] else { return nil }
        var buffer = ByteBuffer(bytes: bytes)
        return try? Timeline(reading: &buffer)
    }
}
