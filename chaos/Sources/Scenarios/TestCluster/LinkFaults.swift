import TestKit

/// The network faults of a test cluster.
struct LinkFaults: Sendable {
    let cluster: TestCluster

    func inject(_ fault: ResolvedFault) async throws -> FaultExecutor.Undo? {
        if fault.action == .reset {
            let count =
                self.cluster.scenario.topology.isProxied
                ? try await self.resetProxies(fault) : try fault.victims.reduce(0) { try $0 + self.reset($1, fault.others) }
            guard count > 0 else {
                throw FaultError.skipped("\(fault.victims.joined(separator: ", ")) had no connection to reset")
            }
            return nil
        }
        let (near, far) = (try fault.victims.map(self.index), try fault.others.map(self.index))
        let pairs = near.flatMap { one in far.filter { $0 != one }.map { (one, $0) } }
        switch fault.action {
        case .cut: return try self.begin(pairs.map { .cut($0, $1) })
        case .cutOneWay: return try self.begin(pairs.map { .cutOneWay($0, $1) })
        case .flap(let period): return self.flap(pairs.map { .cut($0, $1) }, period)
        case .ring:
            return try self.begin(Self.ringCuts(self.cluster.topology.initialServers.map { try self.index($0.id) }))
        case .loss(let share): return try self.begin(near.map { .loss($0, share) })
        case .rate(let bytes): return try self.begin(near.map { .rate($0, bytes) })
        case .delay(let time): return try self.begin(near.map { .delay($0, time) })
        default: throw FaultError.inconclusive("\(fault.action.name) is not a network fault")
        }
    }

    /// Drops all packets of a host; nil on loopback, where that is impossible.
    func isolate(_ name: String) throws -> FaultExecutor.Undo? {
        self.cluster.deployment.network == nil ? nil : try self.begin([.isolate(self.index(name))])
    }

    /// The cuts that leave each host of a ring only its two neighbours.
    static func ringCuts(_ hosts: [Int]) -> [LinkFault] {
        hosts.indices.flatMap { i in
            hosts.indices.filter { j in j - i > 1 && j - i < hosts.count - 1 }.map { .cut(hosts[i], hosts[$0]) }
        }
    }

    private func index(_ name: String) throws -> Int {
        guard let index = try self.cluster.topology.hosts.firstIndex(of: self.cluster.host(of: name)) else {
            throw TestError("\(name) is not on the network")
        }
        return index
    }

    private func begin(_ faults: [LinkFault]) throws -> FaultExecutor.Undo {
        guard let network = self.cluster.deployment.network else { throw TestError("network faults need network namespaces") }
        let ids = try TestError.markingUnsupported { try faults.map(network.begin) }
        return { try TestError.markingUnsupported { try ids.forEach(network.end) } }
    }

    private func flap(_ faults: [LinkFault], _ period: Duration) -> FaultExecutor.Undo {
        let flapping = Task {
            while !Task.isCancelled {
                let heal = try self.begin(faults)
                try? await Task.sleep(for: period)
                try await heal()
                try? await Task.sleep(for: period)
            }
        }
        return {
            flapping.cancel()
            try await flapping.value
        }
    }

    /// Resets the links of all clients to the servers that the fault names, or to all servers if it names none.
    private func resetProxies(_ fault: ResolvedFault) async throws -> Int {
        let proxies = self.cluster.deployment.proxies
        let named = (fault.victims + fault.others).compactMap { proxies[$0] }
        var count = 0
        for proxy in named.isEmpty ? Array(proxies.values) : named { count += try await proxy.breakAll(.reset) }
        return count
    }

    /// Resets the victim's links with `others`, or with everyone, and returns their number.
    private func reset(_ victim: String, _ others: [String]) throws -> Int {
        let host = try self.cluster.host(of: victim)
        let destinations = others.isEmpty ? [[]] : try others.map { ["dst", try self.cluster.host(of: $0).address] }
        var count = 0
        for destination in destinations {
            // The link port is the local one on the accepting side and the remote one on the dialing side.
            for port in ["sport", "dport"] {
                let command =
                    ["ss", "-K", "-tnH", "state", "established", "src", host.address] + destination + [port, "=", ":17000"]
                // ss prints one line per connection that it kills.
                count += try TestError.markingUnsupported { try Command.run(host.command(command)) }.split(separator: "\n").count
            }
        }
        return count
    }
}
