import Settings
import TestKit

/// Validates one fault against the topology, its target and the duration of the run.
struct FaultValidator {
    private let fault: FaultPlan
    private let place: String
    private let scenario: Scenario
    private let report: Report

    init(_ fault: FaultPlan, _ place: String, _ scenario: Scenario, _ report: Report) {
        self.fault = fault
        self.place = place
        self.scenario = scenario
        self.report = report
    }

    private var topology: TopologySpec { self.scenario.topology }
    private var name: String { self.fault.action.name }

    func check() {
        self.checkNeeds()
        self.checkVictims()
        self.checkTimes()
    }

    /// What the fault requires of the topology.
    private func checkNeeds() {
        let usesProxy = self.fault.action == .reset && self.topology.isProxied
        if self.fault.action.isNetworkFault, self.topology.network != .namespaces, !usesProxy {
            self.problem("\(self.name) needs network namespaces", "write topology: {network: namespaces}")
        }
        if self.fault.action == .cutFromEtcd || self.fault.who.roles == [.etcd], self.topology.engine != .etcd {
            self.problem("this topology has no etcd", "write topology: {engine: etcd}")
        }
        switch self.fault.action {
        case .replaceVoter where self.topology.engine == .etcd:
            self.problem("with etcd there are no voters", "write topology: {engine: embedded}")
        case .hang where !self.topology.needsFaultsBuild:
            self.problem("hang needs a build with fault hooks", "write topology: {faults_build: true}")
        case .hang where !self.topology.isSupervised:
            self.problem("hang needs the systemd watchdog", "write topology: {supervised: true}")
        case .fillDisk where self.topology.disk == nil:
            self.problem("fill_disk needs a disk of limited size", "write topology: {disk: 8MiB}")
        case .replaceVoter where self.topology.spares == 0:
            self.problem("replace_voter needs a spare server", "write topology: {spares: 1}")
        case .dropFleet where self.topology.fleet == 0: self.problem("drop_fleet needs a fleet", "write topology: {fleet: 300}")
        case .clock where self.topology.isSupervised:
            self.problem("clock does not work under systemd", "write topology: {supervised: false}")
        case .ring where self.topology.servers < 4:
            self.problem("in a ring of \(self.topology.servers) servers all are neighbours", "write topology: {servers: 5}")
        default: break
        }
    }

    private func checkVictims() {
        let names = self.topology.names
        for case .named(let one) in [self.fault.who, self.fault.other].compactMap({ $0 }) where !names.contains(one) {
            self.problem(
                "there is no \(one) in this topology",
                Spelling.nearest(to: one, among: names).map { "did you mean \($0)?" }
                    ?? "choose from: \(names.joined(separator: ", "))")
        }
        let (targeted, possible) = (self.fault.who.roles, self.fault.action.roles)
        if !targeted.isSubset(of: possible) {
            let words = Target.words.filter { $0.roles.isSubset(of: possible) }.map(\.name)
            self.problem(
                "\(self.name) does not apply to \(self.fault.who.name)",
                "write who: a name, or one of \(words.joined(separator: ", "))")
        }
    }

    private func checkTimes() {
        let (lasts, duration) = (self.fault.lasts, self.scenario.duration)
        if self.fault.action.hasEnd, lasts == nil {
            self.problem("\(self.name) needs a duration", "write for: 2s")
        } else if !self.fault.action.hasEnd, lasts != nil {
            self.problem("\(self.name) takes no duration", "remove for")
        } else if let earliest = self.fault.timing.earliest, earliest + (lasts?.lowerBound ?? .zero) > duration {
            self.problem(
                "it cannot end within the duration of \(DurationText.format(duration)), so it is never injected",
                "schedule it earlier, shorten it, or write duration: 2m")
        }
    }

    private func problem(_ wrong: String, _ hint: String) { self.report.problem(self.fault.line, self.place, wrong, hint) }
}

extension TopologySpec {
    /// The name of every process.
    var names: [String] {
        let servers = self.servers + self.spares
        return (1...servers).map { "controller-\($0)" } + (1...self.clients).map { "worker-\($0)" }
            + (1...servers).map { "apiserver-\($0)" } + (self.engine == .etcd ? EtcdLayout.memberIDs : [])
    }
}

extension FaultPlan.Timing {
    /// The first possible time; nil for a sequence, which does not depend on the duration of the run.
    var earliest: Duration? {
        switch self {
        case .at(let time), .every(_, let time): time
        case .random(let range): range.lowerBound
        case .sequence: nil
        }
    }
}

/// The kind of process that a fault targets.
enum Role: Hashable, CaseIterable { case server, client, apiserver, etcd }

extension Target {
    /// The roles that it can resolve to.
    var roles: Set<Role> {
        switch self {
        case .named(let name) where EtcdLayout.memberIDs.contains(name): [.etcd]
        case .etcdLeader, .etcdMajority: [.etcd]
        case .named(let name): name.hasPrefix("apiserver-") ? [.apiserver] : name.hasPrefix("worker-") ? [.client] : [.server]
        case .anyServer, .eachServer, .allServers, .leader, .follower, .active, .initiallyActive: [.server]
        case .anyClient, .eachClient, .allClients: [.client]
        case .anyApiserver, .eachApiserver, .allApiservers, .activeApiserver: [.apiserver]
        case .eachPeer, .everyone: [.server, .client]
        }
    }
}

extension FaultAction {
    /// The roles that it applies to.
    var roles: Set<Role> {
        switch self {
        case .drain, .fillDisk, .replaceVoter, .ring, .cutFromEtcd: [.server]
        case .move, .reboot, .changeAccess: [.client]
        case .upgrade, .hang, .clock, .killWithDisk: [.server, .client]
        case .kill, .stop: Set(Role.allCases)
        default: [.server, .client, .apiserver]
        }
    }

    /// Whether it lasts until it is undone.
    var hasEnd: Bool {
        switch self {
        case .restart, .upgrade, .move, .reset, .rotateToken, .changeAccess, .replaceVoter: false
        default: true
        }
    }

    /// Whether it accepts `between:`.
    var hasTwoSides: Bool {
        switch self {
        case .cut, .cutOneWay, .flap, .reset: true
        default: false
        }
    }
}
