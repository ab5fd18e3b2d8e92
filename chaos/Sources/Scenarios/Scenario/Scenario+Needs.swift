import Workloads

extension Scenario {
    /// What it needs beyond programs and a loopback, in short words.
    package var needs: [String] {
        var needs: [String] = []
        if self.needsRoot { needs.append("root") }
        if self.stage.isSupervised { needs.append("systemd") }
        if self.stage.needsFaultsBuild { needs.append("debug build") }
        return needs
    }

    package var needsRoot: Bool {
        self.stage.network == .namespaces || self.stage.disk != nil || self.stage.isSupervised
            || self.faults.contains { if case .reset = $0.action { true } else { false } }
    }
}

extension Scenario {
    /// The same beside a genuine control plane: kubectl's commands fail no more often than other requests on kept connections, or on
    /// new ones where nothing is promised of those. What the file itself promises of them counts.
    package func withKubectl() -> Scenario {
        var counts: [Observation.Kind: Promise.Count] = [:]
        for case .failed(let kind, let count) in self.promises { counts[kind] = count }
        guard counts[.kubectl] == nil else { return self }
        var scenario = self
        scenario.promises.append(.failed(.kubectl, counts[.get] ?? counts[.new] ?? .atMost(0)))
        return scenario
    }
}
