/// A deliberate bug in the cluster's state machines. The simulator's checkers must catch each one, which shows that they work.
/// Chosen at run time, and only in builds with FAULTS.
package enum ClusterMutant: String, CaseIterable, Sendable {
    /// A vote or write is acknowledged before it is on disk.
    case skipFsync
    /// A vote is granted for an earlier term.
    case acceptLowerTerm
    /// Several votes in one term.
    case voteTwice
    /// A port is reported before it is committed.
    case answerEarly
    /// A request is answered from a possibly stale state, without confirming the leadership.
    case answerWithoutRound
    /// A write is applied to a state other than its base.
    case ignoreBase
    /// A full state replaces a newer one.
    case installOlder
    /// The winner goes on with its own state instead of the latest of its voters.
    case skipFetch
    /// A release frees a port that has since been granted under another token.
    case releaseWithoutToken
    /// A port is reassigned before every server has unbound it.
    case reuseEarly
    /// A write commits with one acknowledgement instead of a quorum.
    case quorumOfLiveView
    /// A server that lost its disk keeps its vote.
    case voteWithoutDisk
    /// One vote wins an election, and one acknowledgement renews the lease.
    case leadAlone
}

/// The active mutant. In builds without FAULTS there is never one.
package struct Mutation: Sendable {
    #if FAULTS
    private let mutant: ClusterMutant?

    package init(_ mutant: ClusterMutant?) { self.mutant = mutant }

    func callAsFunction(_ mutant: ClusterMutant) -> Bool { self.mutant == mutant }
    #else
    package init(_ mutant: ClusterMutant?) {}

    @inline(__always) func callAsFunction(_ mutant: ClusterMutant) -> Bool { false }
    #endif
}
