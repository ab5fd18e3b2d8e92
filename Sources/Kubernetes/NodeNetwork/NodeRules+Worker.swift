import Addresses
import Netlink
import Settings

/// The rules that decide what enters a worker's device.
extension NodeRules {
    /// Marks the packets for hosts that the routing rules cannot decide: a connection to a Service, whose source was chosen for
    /// the ClusterIP, and one to an admitted port of a host that the worker also reaches by itself. A connection keeps the path
    /// on which it began.
    mutating func addSteering() {
        let enter = Statement.goto("into_device")
        // After DNAT and IPVS. Interception comes later, and replaces the mark for the apiserver.
        var entry: [Ruleset.Rule] = []
        var new: [Ruleset.Rule] = AdmittedTraffic.usual + AdmittedTraffic.matches(self.plan.assignment.clusterPorts)
        for plan in self.families.map(\.plan) {
            let routed: Ruleset.NamedSet = self.addSet("routed", plan.routedHosts, plan.family)
            if plan.family == .ipv6 { self.addReversePath(from: routed) }
            entry.append([.destination(in: routed), .goto("to_hosts")])
            new.append([.destination(in: self.addSet("tunnelled", plan.tunnelledHosts, plan.family))])
            let groups = Dictionary(grouping: plan.routedHosts) { plan.assignment.hostPorts[$0] ?? [] }
            for (index, group) in groups.sorted(by: { "\($0.value[0])" < "\($1.value[0])" }).enumerated() where !group.key.isEmpty
            {
                let match: Ruleset.Rule = [.destination(in: self.addSet("allowing_\(index)", group.value, plan.family))]
                new += AdmittedTraffic.matches(group.key).map { match + $0 }
            }
        }
        var known: [Ruleset.Rule] = self.each {
            [
                [.source(in: $0.own), .return], [.answeredAt($0.own, isReply: false), enter],
                [.answeredAt($0.own, isReply: true), enter],
            ]
        }
        // Conntrack takes a connection for new that is older than itself, such as the SSH session in which join runs.
        known += [[.transport(.tcp), .tcpAcknowledgement, .return], [.unanswered, .goto("new_to_hosts")]]
        self.add(.init("into_device", [[.mergeMark(self.plan.mark, keeping: NodePlan.kubeProxyMark)]]))
        let lanHosts: [Ruleset.Rule] = self.steerLANHosts(by: enter)
        if let lan { entry.append([.destination(in: lan.routed), .goto("to_hosts")]) }
        self.add(.init("admitted", lanHosts + new.map { $0 + [enter] }))
        // A neighbour that routes through this machine keeps its path, because it may use only Services.
        var origins: [Ruleset.Rule] = [[.destinationNAT, .goto("admitted")]]
        origins += self.outerInterfaces.map { [.inputInterface($0), .return] }
        self.add(.init("new_to_hosts", origins + [[.goto("admitted")]]))
        self.add(.init("to_hosts", known))
        self.add(.init("output", .route, .output, priority: -95, [[self.isLink, .return]] + entry))
        self.add(.init("from_pods", .filter, .prerouting, priority: -95, entry + self.markLANReplies(by: enter)))
    }

    /// firewalld's `IPv6_rpfilter` asks the routing rules for the way back, at priority 10. By then NAT may have replaced the node
    /// address, which leads into the device. So the packet has the mark that does the same, for just that long.
    private mutating func addReversePath(from hosts: Ruleset.NamedSet) {
        let kept: UInt32 = NodePlan.kubeProxyMark
        func rule(changing old: UInt32, to new: UInt32) -> Ruleset.Rule {
            [.inputInterface(self.device), .source(in: hosts), .markBits(old, mask: ~kept), .mergeMark(new, keeping: kept)]
        }
        self.add(.init("before_rpfilter", .filter, .prerouting, priority: -1, [rule(changing: 0, to: self.plan.mark)]))
        let unmarking: [Ruleset.Rule] = [[.destination(in: hosts), .return], rule(changing: self.plan.mark, to: 0)]
        self.add(.init("after_rpfilter", .filter, .prerouting, priority: 11, unmarking))
    }

    /// A neighbour that routes through this machine would be masqueraded as the worker. It may only use Services.
    mutating func addNeighbourGuard() {
        var rules: [Ruleset.Rule] = [[.established, .return], [.destinationNAT, .return]]
        for uplink in self.outerInterfaces {
            rules.append([.outputInterface(self.device), .inputInterface(uplink), .drop])
        }
        self.add(.init("forward", .filter, .forward, priority: 0, rules))
    }

    /// Of what takes the route of last resort, all but Nodes, Services and `lan_hosts` fail at once, as they did without it.
    mutating func addLastResortGuard() {
        let entering: [Ruleset.Rule] = self.families.map(\.plan).filter(\.needsLastResort).map {
            [.outputInterface(self.device), .family($0.family)]
        }
        guard !entering.isEmpty else { return }
        // In the hook `output`, a packet still has the interface that it had before DNAT or interception.
        var rules: [Ruleset.Rule] = [[.destinationNAT, .return], [.mark(self.plan.intercept.mark), .return]]
        rules += self.each {
            [[.destination(in: $0.nodes), .return], [.source(in: $0.own), .destination(in: $0.hosts), .return]]
        }
        if let lan { rules += lan.listed.map { $0 + [.return] } }
        // It belongs to a connection that has lost its route, and that goes on when the route is back.
        rules.append([.transport(.tcp), .tcpAcknowledgement, .drop])
        rules += self.each { [[.destination(in: $0.hosts), .return]] }
        // An ICMPv6 error would end a connection attempt only at its first retransmission.
        rules += [[.family(.ipv6), .transport(.tcp), .reject(.tcp)], [.rejectAsUnrouted]]
        self.add(.init("unrouted", rules))
        self.add(.init("default_output", .filter, .output, priority: 0, entering.map { $0 + [.unanswered, .goto("unrouted")] }))
        // Those that conntrack knows are not masqueraded, and are none of the servers' business.
        let own: [Ruleset.Rule] = self.each { [[.source(in: $0.own), .return]] }
        self.add(.init("strays", .filter, .postrouting, priority: 120, own + entering.map { $0 + [.drop] }))
    }
}
