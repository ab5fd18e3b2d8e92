import ClusterAPI
import TunnelWire

/// Keeps the state's `History`.
extension Assignments {
    /// Returns the change that goes with these in one write; nil while the state has no records, of which it would be one.
    ///
    /// A term's first write changes nothing, so a leader that has made no change has none to lose. That write counts only if it
    /// follows those of an earlier version, and then stands for them.
    func historyChange(with changes: [AssignmentChange], at ballot: Ballot) -> AssignmentChange? {
        let writesRecord: Bool = changes.contains { if case .record = $0 { true } else { false } }
        guard let leading = self.leading, self.state.records != nil || writesRecord else { return nil }
        let history: History = self.state.history
        guard ballot.sequence > 0 || !history.accounts(for: self.ballot) else {
            return .record(History.recordKey, history.passedOn(at: ballot).bytes)
        }
        // A snapshot with memory lets an only voter go on in its term, so other voters begin another run.
        let run: UInt32 = leading.run &+ UInt32(truncatingIfNeeded: self.state.voters.epoch)
        return .record(History.recordKey, history.adding(writeAt: ballot, run: run).bytes)
    }

    /// False if the leader's state had this server's ballot, but other contents.
    func fits(_ changes: [AssignmentChange]) -> Bool {
        changes.allSatisfy { change in
            guard case .record(History.recordKey, let bytes) = change else { return true }
            return History(bytes).follows(self.state.history)
        }
    }

    /// Whether this server has won an election, and waits for that voter's state.
    func awaits(_ ballot: Ballot, from name: ServerName) -> Bool {
        guard case .fetching(let wanted, let holders, _, _) = self.leading?.phase else { return false }
        return ballot >= wanted && holders.contains { $0.name == name }
    }

    /// The state with the highest ballot has turned out to be an earlier one of this server's.
    mutating func keepOwnState(_ context: AssignmentsContext) -> [AssignmentsAction] {
        self.begin([], answers: [], at: Ballot(term: context.term, sequence: 0))
    }

    /// Only this server's copy learns of it, because it takes no further part.
    mutating func noteOwnRemoval() {
        let change: AssignmentChange = .record(
            FormerController.key(self.own.name), FormerController(.removed(voter: self.own.id), addresses: []).bytes)
        self.state.apply(change, ballot: self.ballot, mutation: self.mutation)
        self.settled.apply(change, ballot: self.ballot, mutation: self.mutation)
    }
}
