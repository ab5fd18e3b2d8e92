import ClusterAPI

extension AssignmentState {
    /// - Parameter ballot: of the write that contains the change.
    mutating func apply(_ change: AssignmentChange, ballot: Ballot, mutation: Mutation) {
        switch change {
        case .grant(let port, let grant):
            self.grants[port] = grant
            self.rested[port] = nil
        case .end(let port, let token):
            guard self.grants[port]?.token == token || mutation(.releaseWithoutToken) else { return }
            self.grants[port]?.isEnding = true
        case .free(let port, let token):
            guard self.grants[port]?.token == token || mutation(.releaseWithoutToken) else { return }
            self.grants[port] = nil
            self.rested[port] = ballot
        case .voters(let voters):
            self.retired.formUnion(self.voters.voters.map(\.name))
            self.retired.subtract(voters.voters.map(\.name))
            self.voters = voters
        case .forget(let name): self.retired.remove(name)
        case .record(let key, let value):
            if self.records == nil { self.records = [:] }
            self.records?[key] = value
        case .era(let era):
            if self.records == nil { self.records = [:] }
            self.era = era
        case .bootstrap(let cluster, let voters):
            self.cluster = cluster
            self.voters = voters
        }
    }
}
