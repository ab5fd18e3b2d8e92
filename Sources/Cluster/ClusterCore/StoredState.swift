import ClusterAPI
import TunnelWire

/// A server's persistent cluster state, written as one record.
package struct StoredState: Equatable, Sendable {
    /// How often the server has started.
    package var generation: UInt64
    package var term: UInt64
    /// This server's vote in `term`.
    package var votedFor: Voter?
    package var state: AssignmentState
    /// The write that made `state`.
    package var ballot: Ballot
    /// The highest ballot known to be committed.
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

    /// This state under a new server name; nil if there are other voters, which know the server by its old name.
    package func renamed(_ before: Voter, to name: ServerName) -> StoredState? {
        guard self.voters.voters.allSatisfy({ $0 == before }), self.votedFor == nil || self.votedFor == before else { return nil }
        let voter = Voter(name: name, id: before.id)
        var renamed = self
        renamed.state.voters = VoterSet(epoch: self.voters.epoch, voters: self.voters.voters.map { _ in voter })
        renamed.votedFor = self.votedFor.map { _ in voter }
        return renamed
    }
}
