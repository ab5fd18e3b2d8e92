import ClusterAPI
import Support
import TunnelWire

/// The embedded leader's checks before it hands over to etcd. It marks the prefix as this cluster's, and every linked server
/// must see the mark, which shows that they all reach the same etcd.
///
/// Nothing here is durable, and nothing has changed until Raft commits the handover.
extension ClusterNode {
    static let notConfiguredForEtcd = "set server.cluster.engine: etcd and server.cluster.etcd, and reload"

    /// Called for each retransmission of the request.
    mutating func prepareMigration(
        _ id: UInt64, askedBy name: ServerName, _ now: Instant, _ rng: inout some RandomNumberGenerator
    ) {
        guard self.isLeading else { return }
        if self.migration?.id != id { self.migration = (id, now + self.etcd.timing.lease) }
        guard let obstacle = self.obstacleToMigration else {
            self.perform(self.assignments.ask(id, .command(.migrate(.etcd)), from: name, self.context, now), now, &rng)
            return
        }
        guard let migration = self.migration, now >= migration.until else { return }
        self.answer(id, .refused(obstacle), to: name, now, &rng)
    }

    private var obstacleToMigration: String? {
        var problems = self.etcd.reports.fresh.mapValues(\.etcdProblem)
        if self.configuration.engine == .etcd { problems.updateValue(self.etcdProblem, forKey: self.configuration.name) }
        for name in [self.configuration.name] + self.linked.keys.sorted() {
            if let problem = problems[name, default: Self.notConfiguredForEtcd] { return "\(name) cannot use etcd: \(problem)" }
        }
        return nil
    }

    func claim(_ now: Instant) -> EtcdHead? {
        guard let migration = self.migration, now < migration.until, self.engine == .embedded, self.isLeading,
            self.prefixState.isReplaceable, let cluster = self.assignments.state.cluster
        else { return nil }
        let position = StatePosition(era: self.assignments.state.era.handover, ballot: .zero)
        return EtcdHead(cluster: cluster, position: position, isComplete: false)
    }
}
