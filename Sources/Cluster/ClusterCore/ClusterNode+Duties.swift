import ClusterAPI
import Support
import TunnelWire

/// The leader's tasks besides the assignments: drain turns and client rebalancing.
extension ClusterNode {
    static let spreadInterval = Duration.seconds(30)
    /// A server is rebalanced when it has 1.5 times its share of the clients plus this many.
    static let spreadSlack = 10

    mutating func grantDrain(
        _ id: UInt64, to name: ServerName, _ now: Instant, _ rng: inout some RandomNumberGenerator
    ) {
        guard self.assignments.isServing, self.drains.take(name, draining: self.draining, now: now) else { return }
        self.answer(id, .done, to: name, now, &rng)
    }

    /// The live servers that report that they are draining.
    var draining: [ServerName] {
        self.members.filter { $0.state != .dead && $0.state != .left }.map(\.name).filter { name in
            guard case .server(let record) = self.registry.record(name, RegistryKey(.server, name)) else { return false }
            return record.isDraining
        }
    }

    /// A draining leader hands over: whatever the operator's hooks tie to the leader is useless on a server that refuses new
    /// streams.
    mutating func yieldLeadership(_ now: Instant, _ rng: inout some RandomNumberGenerator) {
        guard self.isLeading, self.draining.contains(self.configuration.name), let successor = self.successor(nil) else {
            return
        }
        self.handOver(to: successor, now, &rng)
    }

    /// Asks an overloaded server to send clients to the least loaded one. This is only a hint to the clients.
    mutating func spread(_ now: Instant) {
        guard self.isLeading, now >= self.spreadAt else { return }
        self.spreadAt = now + Self.spreadInterval
        let draining = self.draining
        var clients: [ServerName: Int] = [:]
        var serving: Set<ServerName> = []
        self.registry.forEachVisible { owner, key, _ in
            if key.kind == .client { clients[owner, default: 0] += 1 }
            if key.kind == .service { serving.insert(owner) }
        }
        // Skip witnesses, which offer no services and may be unreachable for clients, unless no server offers any.
        let servers = self.members.filter { $0.state == .alive && !draining.contains($0.name) }.map(\.name)
            .filter { serving.isEmpty || serving.contains($0) }
        guard servers.count > 1 else { return }
        let counts = servers.map { (name: $0, count: clients[$0] ?? 0) }
        let share = counts.reduce(0) { $0 + $1.count } / servers.count
        guard let most = counts.max(by: { ($0.count, $0.name) < ($1.count, $1.name) }),
            let least = counts.min(by: { ($0.count, $0.name) < ($1.count, $1.name) }),
            most.count > share + share / 2 + Self.spreadSlack
        else { return }
        // Move half of the excess; the next check sees the effect.
        let surplus = max(1, (most.count - share) / 2)
        if most.name == self.configuration.name {
            self.actions.append(.spread(surplus, to: least.name))
        } else if self.isReachable(most.name) {
            self.actions.append(.send(.duty(.spread(count: UInt32(clamping: surplus), to: least.name)), to: most.name))
        }
    }
}
