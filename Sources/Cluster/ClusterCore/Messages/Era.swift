import ClusterAPI
import NIOCore
import TunnelWire

/// Counts the steps that a cluster has taken between the engines. It is part of the replicated state, so the last write of one
/// engine is what starts the other.
///
/// ```
/// embedded → handover → etcd → embedded → …
/// ```
package struct Era: Comparable, Sendable {
    package enum Phase: Sendable {
        case embedded
        /// Raft has written its last state, and etcd does not hold it yet.
        case handover
        case etcd
    }

    package var number: UInt64

    package init(_ number: UInt64) { self.number = number }

    /// The first era of a cycle.
    init(cycle: UInt64) { self.number = cycle * 3 }

    /// A cluster that has never used etcd, and was never restored.
    package static let first = Era(0)

    package var phase: Phase { [.embedded, .handover, .etcd][Int(self.number % 3)] }
    package var engine: EngineKind { self.phase == .embedded ? .embedded : .etcd }

    /// Grows when the cluster returns from etcd, or is restored. Raft's ballots are comparable only within one cycle.
    var cycle: UInt64 { self.number / 3 }
    var next: Era { Era(self.number + 1) }
    /// The eras of this cycle.
    var handover: Era { Era(self.cycle * 3 + 1) }
    var etcd: Era { self.handover.next }

    package static func < (left: Era, right: Era) -> Bool { left.number < right.number }

    func write(into buffer: inout ByteBuffer) { buffer.writeInteger(self.number) }

    init(reading buffer: inout ByteBuffer) throws(WireError) { self.init(try buffer.readClusterNumber("era")) }
}

/// Orders the committed states of a cluster across migrations.
package struct StatePosition: Comparable, Sendable {
    package var era: Era
    package var ballot: Ballot

    package init(era: Era, ballot: Ballot) {
        self.era = era
        self.ballot = ballot
    }

    package static func < (left: StatePosition, right: StatePosition) -> Bool {
        (left.era, left.ballot) < (right.era, right.ballot)
    }

    /// Whether a server at `other` should replace its state with this one. Within its own era, Raft does the catching up.
    func supersedes(_ other: StatePosition) -> Bool {
        self.era > other.era || (self.era.phase == .etcd && self > other)
    }
}
