import Addresses
import Netlink
import Support
import TunnelWire

/// The guard: what belongs in the tunnel and is about to leave by another interface is counted and dropped.
///
/// The guard runs before NAT, which would forget a masqueraded connection whose interface has changed, and pass it as a new one.
extension NodeRules {
    /// The guard counts each kind by destination.
    enum Dropped: String, CaseIterable {
        case overlay, other

        func set(_ family: AddressFamily) -> Ruleset.NamedSet { .init(countingAddresses: "dropped_\(self.rawValue)", family) }
    }

    static let guardChain: String = "guard"
    private static let leak = Statement.goto("leak")
    /// The other servers wait as long for one that is being upgraded.
    private static let suspensionSeconds: Int = 15

    mutating func addGuard() {
        var rules: [Ruleset.Rule] = self.linkGuardRules + [self.device, "lo"].map { [.outputInterface($0), .return] }
        for family in self.families {
            rules += self.fallbackRules(family)
            rules.append([.destination(in: family.nodes), Self.leak])
            rules += self.input.isWorker ? self.workerRules(family) : self.closedOverlayRules(family)
            if self.input.isOnTrial {
                rules += AdmittedTraffic.overlays.map { [.source(in: family.nodeAddress)] + $0.match + [Self.leak] }
            }
            if self.input.isController { rules += self.controllerRules(family) }
        }
        if self.lacksIPv6 { rules.append([.destination(in: .init("nodes", .ipv6, ranges: [IPv6Address.workers])), Self.leak]) }
        self.add(.init(Self.guardChain, .filter, .postrouting, priority: 0, rules))
        self.addLeak()
        if self.input.isWorker, !self.unlistedInterfaces.isEmpty { self.addBypassed() }
    }

    /// These may be outside by mistake.
    private var unlistedInterfaces: [String] { self.roles.entries.filter { $0.isConnected && $0.likelyRole != nil }.map(\.name) }

    /// A machine behind this one keeps the way that it had to a Node's public address. The operator should learn that its
    /// packets are not encrypted.
    private mutating func addBypassed() {
        let counting: [Ruleset.Rule] = self.each { family in
            Self.matches(of: family) { $0.way == .tunnel && $0.selection != .everything }.map {
                $0 + [.countSource(in: Refused.bypassed.set(family.family)), .return]
            }
        }
        self.add(.init("bypassed", counting))
    }

    private var lacksIPv6: Bool { self.input.assignment.isDualStack && self.families.count == 1 && !self.input.isUntouched }

    private func fallbackRules(_ family: Family) -> [Ruleset.Rule] {
        guard let lan = family.fallbackInterface else { return [] }
        let overLAN: Ruleset.Rule = [.outputInterface(lan), .destination(in: family.nodes)]
        let permission: Ruleset.Rule = overLAN + [.nextHop(in: family.nonWorkers), .return]
        guard self.input.fallback == .suspended else { return [permission] }
        // The route changes after the table, and so may still name another controller than the plan.
        let suspended = Ruleset.NamedSet(
            "upgrade", family.family, expiring: family.plan.machines, seconds: Self.suspensionSeconds)
        return [overLAN + [.nextHop(in: suspended), .drop], permission]
    }

    private func workerRules(_ family: Family) -> [Ruleset.Rule] {
        // A CNI may announce an address that no server knows.
        var rules: [Ruleset.Rule] = AdmittedTraffic.overlays.map { [.source(in: family.own)] + $0.match + [Self.leak] }
        // A CNI may also send from another address than the node address.
        for (index, device) in family.plan.facts.tunnelDevices.enumerated() where self.roles.role(of: device.name) == .pods {
            guard let address = device.source, AddressFamily(address) == family.family, address != family.plan.assignment.address
            else { continue }
            let source = Ruleset.NamedSet("vxlan_source_\(index)", family.family, ranges: [CIDR(address)])
            rules.append([.source(in: source)] + device.traffic.match + [Self.leak])
        }
        // A connection that began in the tunnel may have outlived its entry. At its first packet, NAT may yet choose another source.
        let afterFirstPacket: [Ruleset.Rule] = [[.confirmed], [.transport(.tcp), .tcpAcknowledgement]]
        for way in self.waysOut(family) {
            rules += afterFirstPacket.map { way + [.answeredAt(family.own, isReply: false)] + $0 + [Self.leak] }
        }
        rules += Self.exemptions(for: family.list.clearPaths(family.plan.facts), family.family)
        // `listed` would replace the mark by which a CNI tells a pod's caller.
        if let kept = family.ownRoutes {
            rules += self.roles.rules(
                where: { $0.role == .pods }, wanted: { [[.outputInterface($0), .destination(in: kept), .return]] },
                exception: { _ in [] })
        }
        let isListed = Statement.destination(in: family.listed)
        rules += self.unlistedInterfaces.map { [.inputInterface($0), isListed, .jump("bypassed")] }
        return rules + [[isListed, .jump("listed")], [isListed, self.isMarked, Self.leak]]
    }

    /// A public entry of `lan_hosts` is meant to be reached over the internet. What kube-proxy sends on is the controller's own
    /// traffic with other Nodes.
    private func controllerRules(_ family: Family) -> [Ruleset.Rule] {
        let lanHosts: [CIDR] = family.plan.assignment.lanHosts.map(\.range).filter(\.network.isPrivate)
        var destinations: [Ruleset.NamedSet] = [family.nonWorkers]
        if !lanHosts.isEmpty { destinations.append(.init("private_lan_hosts", family.family, ranges: lanHosts)) }
        let fromWorkers = Statement.source(in: family.nodes)
        let exemptions: [Ruleset.Rule] =
            [[.rewrittenConnection, .return]] + Self.exemptions(for: family.plan.privateNetwork, family.family)
        return exemptions.map { [fromWorkers] + $0 } + destinations.map { [fromWorkers, .destination(in: $0), Self.leak] }
    }

    /// The overlay for a worker that has registered as the Node 192.168.1.10 would follow the default route to the provider. If that
    /// Node is another machine after all, a specific route to it keeps its overlay.
    private func closedOverlayRules(_ family: Family) -> [Ruleset.Rule] {
        let closed = Ruleset.NamedSet(
            "closed_overlays", family.family, ranges: self.input.assignment.closedOverlays.map { CIDR($0) })
        guard closed.count != 0 else { return [] }
        let exemptions: [Ruleset.Rule] = Self.exemptions(for: family.plan.routedNetwork, family.family, named: "routed")
        let overlays: [Ruleset.Rule] = AdmittedTraffic.overlays.map { $0.match + [Self.leak] }
        return (exemptions + overlays).map { [.destination(in: closed)] + $0 }
    }

    private static func exemptions(
        for paths: [ClearPath], _ family: AddressFamily, named name: String = "clear"
    ) -> [Ruleset.Rule] {
        paths.enumerated().map { index, path in
            let destinations = Ruleset.NamedSet("\(name)_\(index)", family, ranges: path.destinations)
            let hops = Ruleset.NamedSet(
                "\(name)_hops_\(index)", family, ranges: path.destinations + path.gateways.map { CIDR($0) })
            return [.outputInterface(path.interface), .destination(in: destinations), .nextHop(in: hops), .return]
        }
    }

    private mutating func addLeak() {
        let families: [AddressFamily] = self.families.map(\.family) + (self.lacksIPv6 ? [.ipv6] : [])
        var counting: [Ruleset.Rule] = []
        for family in families {
            counting += AdmittedTraffic.overlays.map { $0.match + [.countDestination(in: Dropped.overlay.set(family)), .drop] }
            counting.append([.countDestination(in: Dropped.other.set(family)), .drop])
        }
        // A rule ends if its set is full.
        let dropping: [Ruleset.Rule] = counting + [[.drop]]
        // With br_netfilter, the hook also sees what other machines exchange over a bridge of this one, such as its VMs.
        var rules: [Ruleset.Rule] = self.each { family in
            let addresses: [IPAddress] = family.plan.ownAddresses + family.plan.facts.addresses.map(\.address)
            let local = Ruleset.NamedSet(
                "local", family.family, ranges: addresses.withoutDuplicates().map { CIDR($0) }.sorted(by: CIDR.precedes))
            return [[.outputBridge, .ownPacket, .sourceOutside(local), .return]]
        }
        // A packet for a pod stays on this machine, or passes the guard again inside the overlay.
        rules += self.roles.rules(
            where: { $0.role == .pods }, wanted: { [[.outputInterface($0), .return]] },
            exception: { name in dropping.map { [.outputInterface(name)] + $0 } })
        self.add(.init("leak", rules + dropping))
    }
}
