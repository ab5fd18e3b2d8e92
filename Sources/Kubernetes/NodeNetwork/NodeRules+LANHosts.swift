import Addresses
import Netlink
import Settings

/// The rules for `lan_hosts`.
extension NodeRules {
    struct LANSets {
        /// It has the plan's `routedLANRanges`.
        let routed: Ruleset.NamedSet
        /// Each entry has a set, carried or not.
        private(set) var entries: [Ruleset.NamedSet] = []
        /// Each of these matches an entry's address and one of its ports.
        private(set) var listed: [Ruleset.Rule] = []

        /// Returns nil without the setting.
        init?(_ plan: NodePlan) {
            guard !plan.assignment.lanHosts.isEmpty, !plan.isOrdinaryNode else { return nil }
            self.routed = .init("lan_hosts", .ipv4, ranges: plan.routedLANRanges)
            for (index, entry) in plan.assignment.lanHosts.enumerated() {
                let set = Ruleset.NamedSet("lan_host_\(index)", .ipv4, ranges: entry.range.subtracting(plan.addressesOfNodes))
                let destination: Ruleset.Rule = [.destination(in: set)]
                self.entries.append(set)
                self.listed += AdmittedTraffic.matches(entry.ports).map { destination + $0 }
            }
        }
    }

    /// What a controller's filter admits, whether it forwards to the address or has it, as it may have a virtual one.
    var admittedLANHosts: [Ruleset.Rule] {
        guard self.plan.side == .server, let lan else { return [] }
        return lan.listed.map { $0 + [.accept] }
    }

    mutating func addGateway() {
        guard let lan else { return }
        // Every packet is checked, so that a port that is taken off the list closes at once.
        let errors: Ruleset.Rule = [.transport(.icmp), .established, .accept]
        self.add(.init("lan_ports", self.admittedLANHosts + [errors, [.goto("refuse")]]))
        let arriving: Ruleset.Rule = [.inputInterface(self.device), .destination(in: lan.routed), .goto("lan_ports")]
        self.add(.init("to_lan", .filter, .prerouting, priority: -160, [arriving]))

        // The hosts have no route to the workers. Linux keeps a source port below 1024 in that range, as NFS demands.
        let fromWorkers: Ruleset.Rule = [.source(in: self.families[0].nodes)]
        self.add(.init("gateway", .nat, .postrouting, priority: 90, lan.listed.map { fromWorkers + $0 + [.masquerade] }))
    }

    /// Returns the verdicts on a worker's new connections to the hosts.
    mutating func steerLANHosts(by enter: Statement) -> [Ruleset.Rule] {
        guard let lan else { return [] }
        self.add(.init("lan_ports", lan.listed.map { $0 + [enter] }))
        return [[.destination(in: lan.routed), .goto("lan_ports")]]
    }

    /// Returns the rules that mark the hosts' replies to pods, where the plan needs that.
    func markLANReplies(by mark: Statement) -> [Ruleset.Rule] {
        guard let lan, self.plan.marksLANReplies else { return [] }
        return [[.inputInterface(self.device), .source(in: lan.routed), .established, mark]]
    }

    /// A pod's connection that has lost the default route must wait for it. In the tunnel it would get a controller's address, and
    /// the listed host would reset it.
    mutating func addLANDetourGuard() {
        guard let lan, self.plan.needsLastResort else { return }
        let beganInDevice: Ruleset.Rule = [.answeredAt(self.families[0].own, isReply: false), .return]
        let detour: Ruleset.Rule = [.outputInterface(self.device), .transport(.tcp), .established]
        let drops: [Ruleset.Rule] = lan.entries.map { detour + [.destination(in: $0), .drop] }
        self.add(.init("lan_detours", .filter, .forward, priority: 0, [beganInDevice] + drops))
    }

    /// A connection from the node address must not go on unencrypted when its route is taken away.
    mutating func addLANLeakGuard() {
        var matches: [Ruleset.Rule] = self.lan?.listed ?? []
        for (index, entry) in self.plan.assignment.formerLANHosts.enumerated() where self.plan.isRemote {
            let set = Ruleset.NamedSet("former_lan_host_\(index)", .ipv4, ranges: [entry.range])
            let destination: Ruleset.Rule = [.destination(in: set)]
            self.ruleset.sets.append(set)
            matches += AdmittedTraffic.matches(entry.ports).map { destination + $0 }
        }
        guard !matches.isEmpty else { return }
        self.add(.init("drop_lan_ports", matches.map { $0 + [.drop] }))
        let own: Ruleset.NamedSet = self.families[0].own
        let leaving: [Ruleset.Rule] = self.outerInterfaces.map {
            [.outputInterface($0), .source(in: own), .goto("drop_lan_ports")]
        }
        self.add(.init("lan_leaks", .filter, .postrouting, priority: 120, leaving))
    }
}
