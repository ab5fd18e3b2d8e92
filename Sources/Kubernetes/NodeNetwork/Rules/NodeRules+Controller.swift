import Addresses
import Netlink
import Settings

/// The rules that only a controller has.
extension NodeRules {
    mutating func addUntrackedPaths() {
        // What passes between workers and other Nodes may return through another controller. Conntrack would see half of a
        // connection, and kube-proxy drops what it calls invalid.
        let forwarded: [Ruleset.Rule] = self.each {
            [
                [.destination(in: $0.own), .return], [.inputInterface(self.device), .destination(in: $0.nonWorkers), .notrack],
                [.source(in: $0.nonWorkers), .destination(in: $0.nodes), .notrack, .goto("forwarded_call")],
            ]
        }
        self.add(.init("forwarded", .filter, .prerouting, priority: -300, forwarded))
        // Only TCP's replies show what they are. A worker sends the others back through the server that has brought the call.
        let calls: [Ruleset.Rule] = self.each { [[.rememberCall(in: $0.forwardedCalls)]] }
        self.add(.init("forwarded_call", AdmittedTraffic.overlays.map { $0.match + [.return] } + calls))
        // An overlay's packet inherits the mark of the one inside, for which kube-proxy would masquerade it to the device's
        // address. Calico drops it then.
        let overlays: [Ruleset.Rule] = self.each { family in
            let toWorkers: Ruleset.Rule = [.source(in: family.own), .destination(in: family.nodes)]
            return AdmittedTraffic.overlays.map { toWorkers + $0.match + [.notrack] }
        }
        self.add(.init("overlays", .filter, .output, priority: -300, overlays))
    }

    /// Does what the NAT in front of this machine does for packets from outside.
    mutating func addAliases() {
        let networks: MachineNetworks = self.families[0].plan.facts.networks
        let external: [CIDR] = (self.input.assignment.controller?.aliases ?? []).filter { !networks.has($0) }.map { CIDR($0) }
        guard !external.isEmpty else { return }
        let rewriting: Ruleset.Rule = [
            .destination(in: .init("external", .ipv4, ranges: external)), .redirect(to: self.families[0].plan.source),
        ]
        // While this machine's server is down, another controller forwards the workers' packets.
        let origins: [Statement] = [.inputInterface(self.device), .source(in: self.families[0].nodes)]
        self.add(.init("aliases", .nat, .prerouting, priority: -90, origins.map { [$0] + rewriting }))
    }

    // MARK: lan_hosts

    /// The addresses of an entry of `lan_hosts`, less those of Nodes, each of which has a filter of its own.
    func addresses(of host: LANHost) -> [CIDR] {
        let plan: NodePlan = self.families[0].plan
        return host.range.subtracting(plan.assignment.ranges + plan.machines.map { CIDR($0) })
    }

    /// Each rule matches an entry's addresses and one of its ports. Empty on other machines than a controller.
    var lanHostMatches: [Ruleset.Rule] {
        guard self.input.isController else { return [] }
        return self.input.assignment.lanHosts.enumerated().flatMap { index, host in
            let set = Ruleset.NamedSet("lan_host_\(index)", .ipv4, ranges: self.addresses(of: host))
            return Traffic.of(host.ports).map { [.destination(in: set)] + $0.match }
        }
    }

    mutating func addGateway() {
        let listed: [Ruleset.Rule] = self.lanHostMatches
        guard !listed.isEmpty else { return }
        // Every packet is checked, so that a port that is taken off the list closes at once.
        let errors: Ruleset.Rule = [.transport(.icmp), .established, .accept]
        self.add(.init("lan_ports", listed.map { $0 + [.accept] } + [errors, [.goto("refuse")]]))
        let all = Ruleset.NamedSet("lan_hosts", .ipv4, ranges: self.input.assignment.lanHosts.flatMap(self.addresses))
        let arriving: Ruleset.Rule = [.inputInterface(self.device), .destination(in: all), .goto("lan_ports")]
        self.add(.init("to_lan", .filter, .prerouting, priority: -160, [arriving]))

        // The LAN hosts have no route to the workers. Linux keeps a source port below 1024 in that range, as NFS demands.
        let fromWorkers: Ruleset.Rule = [.source(in: self.families[0].nodes)]
        self.add(.init("gateway", .nat, .postrouting, priority: 90, listed.map { fromWorkers + $0 + [.masquerade] }))
    }
}

extension NodeRules.Family {
    /// The UDP calls that a controller has forwarded from other Nodes to workers.
    var forwardedCalls: Ruleset.NamedSet { .init(calls: "forwarded_calls", self.family) }
}
