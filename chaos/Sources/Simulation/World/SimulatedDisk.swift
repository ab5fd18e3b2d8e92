import ClusterCore
import TunnelWire

/// One server's disk: a single record that is written atomically. Writes complete in order, and a queued one is replaced by a
/// newer one.
struct SimulatedDisk: Sendable {
    struct Write: Sendable {
        var state: StoredState
        var ticket: UInt64
    }

    /// The id of the state directory.
    private(set) var id: WireID
    /// What a process that starts now would read.
    private(set) var durable: StoredState?
    private(set) var writing: Write?
    private var waiting: Write?
    /// An older record of the same directory, as a backup would have it.
    private(set) var old: StoredState?

    init(id: WireID) { self.id = id }

    /// True when the disk was idle: the write begins now.
    mutating func write(_ write: Write) -> Bool {
        guard self.writing != nil else {
            self.writing = write
            return true
        }
        self.waiting = write
        return false
    }

    /// The write under way is durable. Returns its ticket, and whether another one begins.
    mutating func finish() -> (ticket: UInt64, continues: Bool)? {
        guard let done = self.writing else { return nil }
        self.durable = done.state
        self.writing = self.waiting
        self.waiting = nil
        return (done.ticket, self.writing != nil)
    }

    /// The process has died. The write in progress may or may not be on disk; the queued one is lost.
    mutating func crash(keepsWrite: Bool) {
        if keepsWrite, let write = self.writing { self.durable = write.state }
        self.writing = nil
        self.waiting = nil
    }

    mutating func keepCopy() { self.old = self.durable }

    /// Overwrites the durable record.
    mutating func replace(with state: StoredState) { self.durable = state }

    /// A new, empty state directory.
    mutating func wipe(id: WireID) { self = SimulatedDisk(id: id) }
}
