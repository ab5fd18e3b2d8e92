import NIOCore
import TunnelWire

/// Says which writes a state has grown from. It is one of the replicated records, and every write of a leader extends it.
///
/// Terms and ballots order states only while no disk goes back. After a virtual machine's snapshot was reverted, a leader can have a
/// higher ballot than a state whose changes it lacks, or use the same ballot for another change.
package struct History: Equatable, Sendable {
    package static let recordKey: String = "history"

    /// One write, by its number and by the run that it belongs to.
    package struct Mark: Equatable, Sendable {
        package var count: UInt64
        package var run: UInt32

        package func write(into buffer: inout ByteBuffer) { buffer.writeMultipleIntegers(self.count, self.run) }

        package init?(reading buffer: inout ByteBuffer) {
            guard let (count, run) = buffer.readMultipleIntegers(as: (UInt64, UInt32).self) else { return nil }
            self.init(count: count, run: run)
        }

        init(count: UInt64, run: UInt32) {
            self.count = count
            self.run = run
        }
    }

    /// As many as fit into a record.
    private static let runLimit: Int = 39

    /// The number of writes that have changed something. A version before 0.7.0 counts none of its own.
    private var count: UInt64 = 0
    /// The ballot of the latest of them.
    private var ballot: Ballot = .zero
    /// The ballot of the latest write that has passed this history on, with or without a change.
    private var checked: Ballot = .zero
    /// The first write of each of the latest runs, oldest first. A run is what one leader has written, under a random id.
    private var runs: [Mark] = []

    package init() {}

    package var isEmpty: Bool { self.count == 0 }

    package var latest: Mark { self.mark(self.count) }

    /// A leader writes only when all earlier writes are committed, so at most the latest is not.
    /// - Parameter settled: the highest ballot that is known to be committed.
    package func committed(at settled: Ballot) -> Mark {
        self.ballot <= settled || self.isEmpty ? self.latest : self.mark(self.count - 1)
    }

    /// A write that is older than all remembered runs counts as contained.
    package func contains(_ mark: Mark) -> Bool {
        guard mark.count <= self.count else { return false }
        guard let oldest = self.runs.first, mark.count >= oldest.count else { return true }
        return self.mark(mark.count) == mark
    }

    /// Whether a write that brings this history may be applied to a state that has `earlier`.
    package func follows(_ earlier: History) -> Bool {
        // A write that only passes the history on does not bring the change that it lists last.
        let bringsChange: Bool = self.ballot == self.checked
        return bringsChange ? self.count == earlier.count + 1 && self.contains(earlier.latest) : self.latest == earlier.latest
    }

    /// False if an earlier version has written to the state since, and so may have changed it.
    package func accounts(for ballot: Ballot) -> Bool { self.checked == ballot }

    /// For a write that changes nothing.
    package func passedOn(at ballot: Ballot) -> History {
        var next: History = self
        next.checked = ballot
        return next
    }

    package func adding(writeAt ballot: Ballot, run: UInt32) -> History {
        var next: History = self.passedOn(at: ballot)
        next.count += 1
        next.ballot = ballot
        if self.runs.last?.run != run { next.runs = self.runs.suffix(Self.runLimit - 1) + [Mark(count: next.count, run: run)] }
        return next
    }

    private func mark(_ count: UInt64) -> Mark { Mark(count: count, run: self.runs.last { $0.count <= count }?.run ?? 0) }

    package var bytes: [UInt8] {
        var buffer = ByteBuffer()
        self.write(into: &buffer)
        return Array(buffer.readableBytesView)
    }

    func write(into buffer: inout ByteBuffer) {
        buffer.writeInteger(self.count)
        self.ballot.write(into: &buffer)
        self.checked.write(into: &buffer)
        buffer.writeInteger(UInt8(self.runs.count))
        for run in self.runs { run.write(into: &buffer) }
    }

    /// Like any record, one that cannot be decoded counts as absent.
    package init(_ bytes: [UInt8]?) {
        var buffer = ByteBuffer(bytes: bytes ?? [])
        self = (try? History(reading: &buffer)) ?? History()
    }

    init(reading buffer: inout ByteBuffer) throws(WireError) {
        self.count = try buffer.readClusterNumber("write count")
        self.ballot = try Ballot(reading: &buffer)
        self.checked = try Ballot(reading: &buffer)
        for _ in 0..<(try buffer.readWire(UInt8.self, "run count")) {
            guard let run = Mark(reading: &buffer) else { throw WireError(.malformed, "the history ends within a run") }
            self.runs.append(run)
        }
    }
}

extension Records {
    package var history: History { History(self[History.recordKey]) }
}
