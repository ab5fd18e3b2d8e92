import Addresses
import Netlink
import Settings
import Support

/// Who may enter the cluster through this machine. From an interface with the role `outside`:
///
/// - only replies and connections to Services are forwarded into the device, the fallback route or the CNI's overlay;
/// - a worker takes nothing at the overlay's port, because all other Nodes reach that through the device.
///
/// Controllers and ordinary Nodes stand in the cluster's own network, and make an exception for it. Every packet is checked, so a
/// connection ends when its interface becomes outside.
extension NodeRules {
    /// What becomes of a packet from outside. The rules count each kind by source.
    enum Refused: String, CaseIterable {
        case routed, overlay
        /// The packet was for a Node or a LAN host, and has kept the way that it had without gotunnel.
        case bypassed

        func set(_ family: AddressFamily) -> Ruleset.NamedSet { .init(countingAddresses: "outside_\(self.rawValue)", family) }
    }

    mutating func addEntry() {
        let inner: [Ruleset.Rule] = self.roles.rules(
            where: { $0.role != .outside }, wanted: { [[.inputInterface($0), .accept]] },
            exception: { [[.inputInterface($0), .return]] })
        self.add(.init("accept_inner", [self.device, "lo"].map { [.inputInterface($0), .accept] } + inner))
        self.addForwardedEntry()
        guard self.input.isWorker else { return }
        self.addOverlayPorts()
        if self.input.matchesRoutes { self.addForgedSources() }
    }

    private mutating func addForwardedEntry() {
        var rules: [Ruleset.Rule] = [[.fromResponder, .accept], [.rewrittenConnection, .accept]]
        // An ordinary Node carries nobody else's packets to the workers. A controller is the way there.
        let toWorkers = Statement.goto(self.input.isController ? "from_own_network" : "from_inner")
        let toOverlay = Statement.goto(self.input.isWorker ? "from_inner" : "from_own_network")
        rules += ([[.outputInterface(self.device)]] + self.families.compactMap(\.byFallbackRoute)).map { $0 + [toWorkers] }
        // Cilium's eBPF rewrites a NodePort without conntrack, and cilium_host leads to this Node's pods too.
        for family in self.families where !family.plan.facts.ciliumPodRanges.isEmpty {
            let local = Ruleset.NamedSet("cilium_pods", family.family, ranges: family.plan.facts.ciliumPodRanges)
            rules.append([.outputInterface(KnownInterface.ciliumHost), .destination(in: local), .accept])
        }
        rules += self.roles.rules(
            where: \.mayLeadToOtherNodes, wanted: { [[.outputInterface($0), toOverlay]] },
            exception: { [[.outputInterface($0), .accept]] })
        self.add(.init("entry", .filter, .forward, priority: -20, rules))
        self.add(.init("from_inner", self.onlyFromInner(.routed)))
        guard !self.input.isWorker else { return }
        let own: [Ruleset.Rule] = self.each(Self.fromNodes) + AddressFamily.all(hasIPv6: true).flatMap(self.fromPrivateNetworks)
        self.add(.init("from_own_network", own.map { $0 + [.accept] } + [[.goto("from_inner")]]))
    }

    private static func fromNodes(_ family: Family) -> [Ruleset.Rule] {
        let nodes = Set(family.plan.machines)
        let announced: [CIDR] = family.plan.assignment.announced.filter { nodes.contains($0.value) }.map { CIDR($0.key) }
        let others = Ruleset.NamedSet("announced_hosts", family.family, ranges: announced.sorted(by: CIDR.precedes))
        return [[.source(in: family.nonWorkers)]] + (announced.isEmpty ? [] : [[.source(in: others)]])
    }

    private func fromPrivateNetworks(_ family: AddressFamily) -> [Ruleset.Rule] {
        self.roles.entries.compactMap { entry in
            let sources: Ruleset.NamedSet? =
                switch entry.ownNetwork {
                case .nobody: nil
                case .privateSources: .init("private", family, ranges: CIDR.privateRanges)
                case .vpn: .init("vpn", family, ranges: CIDR.privateRanges + [CIDR.sharedAddresses])
                }
            return sources.map { [.inputInterface(entry.name), .source(in: $0)] }
        }
    }

    private mutating func addOverlayPorts() {
        let ports: [Traffic] = self.families[0].plan.overlayTraffic
        self.add(.init("overlay_ports", .filter, .input, priority: -20, ports.map { $0.match + [.goto("to_overlay_port")] }))
        self.add(.init("to_overlay_port", self.onlyFromInner(.overlay)))
    }

    /// Without this chain and a strict `rp_filter`, a neighbour could send the worker a packet "from" the distant pod 10.42.0.5 to
    /// itself. Its own packets for that pod would then count as replies.
    private mutating func addForgedSources() {
        let rules: [Ruleset.Rule] = self.roles.rules(
            where: \.mayLeadToOtherNodes, wanted: { [[.sourceRouted(by: $0), .drop]] },
            exception: { [[.sourceRouted(by: $0), .accept]] })
        self.add(
            .init(
                "forged_sources", .filter, .forward, priority: -20, [[.established, .accept], [.jump("accept_inner")]] + rules))
    }

    /// These rules cover both families, even where the cluster has only IPv4: a VXLAN device may listen on both.
    private func onlyFromInner(_ kind: Refused) -> [Ruleset.Rule] {
        // Counting has rules of its own, because a rule ends if the set is full.
        [[.jump("accept_inner")]] + AddressFamily.all(hasIPv6: true).map { [.countSource(in: kind.set($0))] } + [[.drop]]
    }
}

extension NodePlan {
    /// What the CNI's devices on this machine take from other Nodes. Another program's overlay keeps its port.
    ///
    /// The port of flannel and Cilium is included before their device exists, because they check no sender. Calico does.
    var overlayTraffic: [Traffic] {
        let devices: [MachineFacts.TunnelDevice] = self.facts.tunnelDevices
        let ofCNI: [Traffic] = devices.filter { self.roles.role(of: $0.name) == .pods }.map(\.traffic)
        let usual: Traffic = AdmittedTraffic.overlays[0]
        return ((devices.contains { $0.traffic == usual } ? [] : [usual]) + ofCNI).withoutDuplicates()
    }
}
