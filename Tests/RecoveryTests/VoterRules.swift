import ClusterAPI
import ClusterCore
import Support
import TunnelWire

extension StoredState {
    /// Has the product's leader decide a command. The servers that are `up` store its writes at once.
    /// - Returns: nil if they are no quorum.
    mutating func administer(_ command: ClusterCommand, leader: Voter, up: [Voter]) -> RequestOutcome? {
        self.term += 1
        let now = Instant(nanoseconds: 0)
        let context = AssignmentsContext(
            term: self.term, nextRound: 1, servers: Dictionary(uniqueKeysWithValues: up.map { ($0.name, $0.id) }), claimed: [:],
            registered: [:], reachable: Set(up.map(\.name)))
        var assignments = Assignments(
            own: leader, configuration: AssignmentsConfiguration(ports: []), state: self.state, ballot: self.ballot,
            settledBallot: self.settled)
        var actions = assignments.won([], cluster: leader.id, context, now: now)
        actions += assignments.received(.request(id: 1, .command(command)), from: leader.name, context, now: now)
        var outcome: RequestOutcome?
        while !actions.isEmpty {
            switch actions.removeFirst() {
            case .ownStored(let ballot):
                for voter in up {
                    actions += assignments.received(
                        .written(term: self.term, voter, ballot: ballot), from: voter.name, context, now: now)
                }
            case .wantRound: actions += assignments.confirmed(round: 1, context, now: now)
            case .send(.answer(_, let answer), _): outcome = answer
            default: break
            }
        }
        self.state = assignments.settled
        self.ballot = assignments.settledBallot
        self.settled = assignments.settledBallot
        return outcome
    }
}
