import ClusterAPI
import Support
import TunnelWire

/// The servers tell each other who leads and how far their copies are. That is how a server learns of a migration that it has
/// missed, stays current while it is cut off from etcd, and gets what a restored snapshot lacks.
extension ClusterNode {
    var involvesEtcd: Bool {
        self.configuration.engine == .etcd || self.assignments.state.era > .first || !self.etcd.reports.isEmpty
    }

    /// Nil on a server that has nothing to do with etcd, whatever its peers are configured for.
    private var ownReport: EngineReport? {
        guard self.configuration.engine == .etcd || self.assignments.state.era > .first else { return nil }
        let isLeader = self.engine == .etcd && self.isLeading
        return EngineReport(
            position: self.assignments.position,
            role: isLeader ? .leader : self.etcd.successor.map { .yielding(to: $0) } ?? .follower,
            etcdProblem: self.engine == .etcd || self.configuration.engine == .etcd ? self.etcdProblem : Self.notConfiguredForEtcd
        )
    }

    var copy: EngineMessage {
        .copy(self.assignments.state, ballot: self.assignments.ballot, settled: self.assignments.settledBallot)
    }

    mutating func reportIfChanged() {
        guard let report = self.ownReport, report != self.reporting.lastSent else { return }
        self.reporting.lastSent = report
        for name in self.linked.keys.sorted() {
            self.actions.append(.send(.engine(.report(report)), to: name))
        }
    }

    mutating func reportTimer(_ now: Instant, _ rng: inout some RandomNumberGenerator) {
        guard self.involvesEtcd, now >= self.reporting.nextAt else { return }
        self.reporting.nextAt = now + self.etcd.timing.interval
        self.reporting.lastSent = nil
        if self.engine == .etcd { self.perform(self.assignments.enlistServers(self.context, now: now), now, &rng) }
        // A peer may see the leader's own write before the leader does.
        let position = self.assignments.leading?.proposal?.position ?? self.assignments.position
        let ahead = self.etcd.reports.ahead(of: position)
        if let ahead, self.refusals[ahead.name] == nil, let awaited = self.reporting.awaited, awaited.supersedes(position) {
            self.reporting.awaited = nil
            self.actions.append(.send(.engine(.fetch), to: ahead.name))
        } else {
            self.reporting.awaited = ahead?.position
        }
    }

    mutating func receive(
        _ message: EngineMessage, from name: ServerName, _ now: Instant, _ rng: inout some RandomNumberGenerator
    ) {
        let own = self.assignments
        switch message {
        case .report(let report):
            self.etcd.reports.set(report, of: name, expires: now + self.etcd.timing.reportLifetime)
            self.offerState(to: name, after: report, now)
        case .fetch:
            guard own.state.era > .first, self.suspension == nil else { return }
            self.actions.append(.send(.engine(self.copy), to: name))
        case .copy(let state, let ballot, let settled):
            guard self.suspension == nil, state.cluster != nil, own.state.cluster == nil || own.state.cluster == state.cluster
            else { return }
            guard StatePosition(of: state, ballot: ballot, settled: settled).supersedes(own.position) else {
                self.giveWay(to: state, ballot: ballot, settled: settled, of: name, now, &rng)
                return
            }
            if self.isLosing(to: state) { self.refusals[name] = .diverged }
            guard self.mayGiveWay(to: state) else { return }
            self.replaced(self.assignments.adopt(copy: state, ballot: ballot, settled: settled, now: now), now, &rng)
        }
    }
}
