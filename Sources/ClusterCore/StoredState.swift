import ClusterAPI
import TunnelWire

/// What a server keeps on disk of its part in the cluster, as one record: it is written whole.
package struct StoredState: Equatable, Sendable {
    /// How many lives the server has had.
    package var generation: UInt64
    package var term: UInt64
    /// Who has this server's vote in `term`.
    package var votedFor: Voter?
    package var state: AssignmentState
    /// The write that made `state`.
    package var ballot: Ballot
    /// Up to where a quorum had it, as far as was known.
    package var settled: Ballot

    package init(
        generation: UInt64 = 0, term: UInt64 = 0, votedFor: Voter? = nil, state: AssignmentState = AssignmentState(),
        ballot: Ballot = .zero, settled: Ballot = .zero
    ) {
        self.generation = generation
        self.term = term
        self.votedFor = votedFor
        self.state = state
        self.ballot = ballot
        self.settled = settled
    }

    package var cluster: WireID? { self.state.cluster }
    package var voters: VoterSet { self.state.voters }

    /// The same for a server that has another name now; nil if there are other voters, who know it by its old one.
    package func renamed(_ before: Voter, to name: ServerName) -> StoredState? {
        guard self.voters.voters.allSatisfy({ $0 == before }), self.votedFor == nil || self.votedFor == before else { return nil }
        let voter = Voter(name: name, id: before.id)
        var renamed = self
        renamed.state.voters = VoterSet(epoch: self.voters.epoch, voters: self.voters.voters.map { _ in voter })
        renamed.votedFor = self.votedFor.map { _ in voter }
        return renamed
    }
}
