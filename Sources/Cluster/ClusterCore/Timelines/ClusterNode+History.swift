import ClusterAPI
import Support
import TunnelWire

/// Why a server does not follow a linked peer. Either case shows that a disk has gone back, as with a reverted snapshot.
enum Refusal: Equatable, Sendable {
    /// The peer leads this term without changes that this server has committed, and had made none of its own when it was
    /// refused. It is offered this server's state, and a later leader can bring it up to date too.
    case behind(term: UInt64)
    /// Each has changes that the other lacks, so the operator has to choose.
    case diverged
}

/// No server gives up what it has committed, unless a restore says so. See `History`.
extension ClusterNode {
    /// The linked peers whose state lacks changes that this server has committed, and that it therefore does not follow.
    package var refused: Set<ServerName> {
        Set(self.refusals.filter { $1 == .diverged || $1 == .behind(term: self.election.term) }.keys)
    }

    /// Whether taking this state of the same timeline would undo a committed change.
    func isLosing(to state: AssignmentState) -> Bool {
        let own: Assignments = self.assignments
        guard state.records?.timeline?.id == self.records.timeline?.id else { return false }
        // The voters' epoch also covers a cluster without records, and stored writes that are older than the history.
        return state.voters.epoch < own.settled.voters.epoch
            || !state.history.contains(own.state.history.committed(at: own.settledBallot))
    }

    /// Returns false for a whole state that must not be taken, and then stops following its sender.
    mutating func admits(
        _ message: AssignmentsMessage, from name: ServerName, _ now: Instant, _ rng: inout some RandomNumberGenerator
    ) -> Bool {
        let term: UInt64 = self.election.term
        switch message {
        case .write(_, let ballot, _): return self.refusals[name] != .behind(term: ballot.term)
        // A state that was sent before this server's last commit may arrive after it.
        case .install(let ballot, let state) where ballot.term == term && ballot >= self.assignments.settledBallot:
            guard self.isLosing(to: state) else { return true }
            self.refusals[name] = self.hasAll(of: state, at: ballot) ? .behind(term: term) : .diverged
            self.election.unlinked(name, .broken, now: now, rng: &rng)
            self.offerState(to: name, holding: state, at: ballot, now)
            return false
        case .fetched(term, let ballot, let state) where self.assignments.awaits(ballot, from: name):
            guard self.isLosing(to: state) else { return true }
            if self.hasAll(of: state, at: ballot) {
                self.perform(self.assignments.keepOwnState(self.context), now, &rng)
            } else {
                self.refusals[name] = .diverged
                self.perform(self.election.stepDown(now: now, rng: &rng), now, &rng)
            }
            return false
        default: return true
        }
    }

    private func hasAll(of state: AssignmentState, at ballot: Ballot) -> Bool {
        state.history.accounts(for: ballot) && self.assignments.state.history.contains(state.history.latest)
    }

    /// A follower that has a write of this term which its leader never made shows that the term was used before. The next term
    /// sorts that out, because its first write is compared with every server's history.
    mutating func checkTerm(by reply: LeaderHeartbeatReply, _ now: Instant, _ rng: inout some RandomNumberGenerator) {
        let own: Assignments = self.assignments
        guard own.ballot.term == self.election.term, reply.ballot.term == own.ballot.term else { return }
        let differs: Bool = reply.ballot == own.ballot && (reply.history.map { $0 != own.state.history.latest } ?? false)
        if differs || reply.ballot > own.ballot { self.perform(self.election.stepDown(now: now, rng: &rng), now, &rng) }
    }
}

extension AssignmentState {
    var history: History { History(self.records?[History.recordKey]) }
}
