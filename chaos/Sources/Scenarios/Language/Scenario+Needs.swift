import Workloads

extension Scenario {
    /// The prerequisites that `gotunnel-chaos list` shows.
    package var needs: [String] {
        var needs: [String] = []
        if self.needsRoot { needs.append("root") }
        if self.topology.isSupervised { needs.append("systemd") }
        if self.topology.needsFaultsBuild { needs.append("debug build") }
        if self.topology.engine == .etcd { needs.append("etcd") }
        return needs
    }

    package var needsRoot: Bool {
        self.topology.network == .namespaces || self.topology.disk != nil || self.topology.isSupervised
    }
}

extension Scenario {
    /// The scenario for `--kubernetes`. Unless it sets `failed_kubectl`, kubectl gets the failure budget of `get`, or else of `new`.
    package func withKubectl() -> Scenario {
        var counts: [Observation.Kind: Expectation.Count] = [:]
        for case .failed(let kind, let count) in self.expectations { counts[kind] = count }
        guard counts[.kubectl] == nil else { return self }
        var scenario = self
        scenario.expectations.append(.failed(.kubectl, counts[.get] ?? counts[.new] ?? .atMost(0)))
        return scenario
    }
}
