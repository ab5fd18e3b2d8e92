import Settings
import Workloads

/// Validates the parts of a scenario against each other.
struct ScenarioValidator {
    let scenario: Scenario
    let file: Section

    private var report: Report { self.file.report }
    private var topology: TopologySpec { self.scenario.topology }

    /// - Parameter places: the key path of each fault, such as `faults[1]`.
    func check(_ places: [String]) {
        self.checkTopology()
        if self.topology.hasNodeNetwork { self.checkNodeNetwork() }
        for (fault, place) in zip(self.scenario.faults, places) {
            FaultValidator(fault, place, self.scenario, self.report).check()
        }
        self.checkReplacements()
        self.checkSettle()
        for expectation in self.scenario.expectations { self.check(expectation) }
    }

    private func checkTopology() {
        if self.topology.isSupervised, self.topology.network != .loopback {
            self.problem(
                "topology", "supervised", "systemd services run on loopback only",
                "write network: loopback, or supervised: false")
        }
        if self.topology.roundTrip > .zero, self.topology.network != .namespaces {
            self.problem("topology", "round_trip", "a delay needs network namespaces", "write network: namespaces")
        }
        if self.topology.apiserverDelay != nil, self.topology.network != .namespaces {
            self.problem("topology", "apiserver_delay", "a delay needs network namespaces", "write network: namespaces")
        }
        if self.topology.isProxied, self.topology.network != .loopback {
            let key = self.topology.isBalanced ? "balanced" : "proxied"
            self.problem("topology", key, "proxies run on loopback only", "write network: loopback, or \(key): false")
        }
        if self.topology.engine == .etcd, self.topology.network != .loopback || self.topology.isSupervised {
            self.problem(
                "topology", "engine", "etcd runs on loopback only, and not under systemd",
                "write network: loopback and supervised: false")
        }
        if self.topology.engine == .etcd, self.topology.servers == 1 {
            self.problem("topology", "engine", "a single server has no cluster engine", "write servers: 2")
        }
        if self.scenario.streams?.route == .twoServers, min(self.topology.servers, self.topology.links) < 2 {
            self.problem("streams", "via", "two_servers needs two servers and two links", "write via: forward_and_mapped")
        }
        if self.topology.fleet > 0, self.topology.network != .loopback {
            self.problem("topology", "fleet", "a fleet runs on loopback only", "write network: loopback, or fleet: 0")
        }
    }

    private func checkNodeNetwork() {
        if self.topology.network != .namespaces {
            self.problem("topology", "node_network", "the node network needs network namespaces", "write network: namespaces")
        }
        if self.topology.clients < self.topology.servers {
            self.problem(
                "topology", "clients", "on the node network, each server's apiserver needs a client that dials it",
                "write clients: \(self.topology.servers + 1)")
        }
        if self.topology.apiserverDelay != nil {
            self.problem("topology", "apiserver_delay", "on the node network, apiservers run on the controllers", "remove it")
        }
        if self.topology.spares > 0 {
            self.problem("topology", "spares", "on the node network, the controllers do not change", "write spares: 0")
        }
    }

    private func checkReplacements() {
        let timed = Schedule.make(self.scenario, duration: self.scenario.duration, seed: 0)
        let replaced = (timed + Schedule.sequence(self.scenario, seed: 0)).count { $0.plan.action == .replaceVoter }
        if self.topology.spares > 0, replaced > self.topology.spares {
            self.problem(
                "topology", "spares", "\(replaced) voters are replaced, but spares is \(self.topology.spares)",
                "write spares: \(replaced), or replace fewer")
        }
    }

    /// Convergence after the settle time would go unobserved.
    private func checkSettle() {
        for case .agreement(let limit) in self.scenario.expectations where limit > self.scenario.settle {
            self.report.problem(
                self.file.line(of: "settle"), "settle", "it is shorter than agreement, \(DurationText.format(limit))",
                "write settle: \(DurationText.format(limit))")
        }
    }

    // MARK: Expectations

    /// Rejects expectations that could only ever be inconclusive.
    private func check(_ expectation: Expectation) {
        let traffic = self.scenario.traffic
        switch expectation {
        case .failed(let kind, _): self.needs(self.isAsked(kind), "\(kind.rawValue) requests", expectation)
        case .slowest(let kind, _), .p99(let kind, _):
            self.needs(self.isAsked(kind), "\(kind.rawValue) requests", expectation)
            self.needsFailed(kind, expectation)
        case .slowestOverMedian: self.needsFailed(.new, expectation)
        case .affectedStreams where self.scenario.streams == nil:
            self.problem("expectations", expectation.key, "the scenario has no streams", "write streams: {count: 100}")
        case .handoff where self.scenario.streams?.finish != .atEnd:
            self.problem(
                "expectations", expectation.key, "it needs streams that finish at the end",
                "write streams: {finish_at_end: true}")
        case .dialHedges where self.topology.apiserverDelay == nil:
            self.problem(
                "expectations", expectation.key, "it needs slow apiservers", "write topology: {apiserver_delay: 500ms}")
        case .broken(.inFlight):
            self.problem("expectations", expectation.key, "in_flight applies to requests only", "write broken: 2 per fault")
        case .longestSilence, .recovered: self.needs(self.isAsked(.new) || self.isAsked(.get), "short requests", expectation)
        case .latestEvent: self.needs(traffic.watches > 0, "watches", expectation)
        case .broken: self.needs(traffic.watches + traffic.execs + traffic.mapped > 0, "long streams", expectation)
        case .newPorts: self.needs(traffic.newPorts > 0, "new_ports", expectation)
        case .outageReported where self.topology.engine != .etcd:
            self.problem("expectations", expectation.key, "this topology has no etcd", "write topology: {engine: etcd}")
        case .leaderless where self.topology.servers == 1, .noFalseDeath where self.topology.servers == 1:
            self.problem(
                "expectations", expectation.key, "a single server has no leader and no peers",
                "write topology: {servers: 3}")
        case .restartedWithin where !self.topology.isSupervised:
            self.problem(
                "expectations", expectation.key, "only systemd restarts a process on its own",
                "write topology: {supervised: true}")
        default: break
        }
    }

    private func isAsked(_ kind: Observation.Kind) -> Bool {
        switch kind {
        case .new: self.scenario.traffic.new > 0
        case .get: self.scenario.traffic.get > 0
        case .list: self.scenario.traffic.lists > 0
        case .upload: self.scenario.traffic.uploads > 0
        case .watch, .exec, .kubectl: true
        }
    }

    private func needs(_ isThere: Bool, _ what: String, _ expectation: Expectation) {
        guard !isThere else { return }
        self.problem(
            "expectations", expectation.key, "this traffic has no \(what)", "change traffic, or remove the expectation")
    }

    /// Latency covers successful requests only, so without a failure budget a run of failures would pass.
    private func needsFailed(_ kind: Observation.Kind, _ expectation: Expectation) {
        let isCounted = self.scenario.expectations.contains { if case .failed(kind, _) = $0 { true } else { false } }
        guard !isCounted else { return }
        self.problem(
            "expectations", expectation.key, "it does not cover failed requests",
            "write failed_\(kind.rawValue): 0 beside it")
    }

    private func problem(_ section: String, _ key: String, _ wrong: String, _ hint: String) {
        self.report.problem(self.file.line(of: section), "\(section).\(key)", wrong, hint)
    }
}
