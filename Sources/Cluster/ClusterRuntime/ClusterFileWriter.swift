import ClusterAPI
import ClusterCore
import NIOCore
import StateFiles
import TunnelWire

/// Writes the successive states of one server to its `ClusterFile`, each as a snapshot or as an entry of the journal.
package struct ClusterFileWriter: Sendable {
    private struct Journal {
        var state: StoredState
        var snapshotLength: Int
        var length: Int
    }

    /// Bytes of records up to which every write is a snapshot.
    package static let journalThreshold = 32 << 10

    private let file: ClusterFile
    private let id: WireID
    /// Nil unless the file has format 3.
    private var journal: Journal?

    package init(file: ClusterFile, id: WireID) {
        self.file = file
        self.id = id
    }

    /// The state is on disk when this returns.
    package mutating func write(_ state: StoredState) throws(StateProblem) {
        // After a failure the file's contents are unknown, so the next write is a snapshot.
        let journal = self.journal.take()
        guard let records = state.state.records, records.byteCount > Self.journalThreshold else {
            try self.file.write(state, id: self.id)
            return
        }
        // A snapshot whenever the journal has outgrown the last one at most doubles the bytes written.
        guard let journal, journal.length < 2 * journal.snapshotLength else {
            let length = try self.file.startJournal(state, id: self.id)
            self.journal = Journal(state: state, snapshotLength: length, length: length)
            return
        }
        let entry = ClusterJournal.entry(from: journal.state.state.records ?? [:], to: state)
        try self.file.append(entry, at: journal.length)
        self.journal = Journal(state: state, snapshotLength: journal.snapshotLength, length: journal.length + entry.count)
    }
}
