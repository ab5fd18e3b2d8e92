import Addresses
import AdminModel
import Settings

/// The routes of a `DeviceReport`.
extension KernelState.Family {
    /// A CNI may have a route for every Node inside a listed range.
    private static let keptRangeLimit: Int = 16

    func reportedRoutes(misrouted: [CIDR: String] = [:]) -> [NodeRoute] {
        let plan: NodePlan = self.plan
        let sideEffect: String? = plan.lackOfFallback ?? plan.overlapWithPods ?? plan.lackOfLinkMark
        var routes: [NodeRoute] = [NodeRoute(.own(plan.assignment.address), .sideEffect, sideEffect)]
        routes += plan.reportedRanges(misrouted: misrouted)
        if plan.family == .ipv4 {
            routes += plan.input.podPorts.map { NodeRoute(.other("\($0)", via: .hostNetworkPod)) }
            routes += plan.reportedInterfaces
        }
        if plan.input.isOnTrial { return routes + plan.reportedTrial }
        guard plan.input.isWorker else { return routes + plan.reportedLANHosts }
        return routes + self.list.entries.flatMap(self.reportedLANHosts) + plan.reportedNodes(misrouted: misrouted)
    }

    private func reportedLANHosts(of entry: TunnelList.Entry) -> [NodeRoute] {
        guard let host = entry.lanHost else { return [] }
        let hasLastResort: Bool = self.plan.needsLastResort && self.plan.facts.defaultRoute == .missing
        guard !entry.ranges.isEmpty, entry.way == .tunnel || hasLastResort else { return [NodeRoute(.ownLANHost(host))] }
        let kept: [LANHost] = entry.keptRanges.prefix(Self.keptRangeLimit).compactMap { LANHost($0, ports: host.ports) }
        let via: RouteRow.Via = self.plan.input.learned.gateway.map { .gateway($0) } ?? .servers
        return [NodeRoute(.lanHost(host, via: via))] + kept.map { NodeRoute(.ownLANHost($0)) }
    }
}

extension NodeRoute {
    static func advice(toList interface: String, as role: InterfaceRole) -> String {
        "add interfaces: {\(role): [\(interface)]} under kubernetes in this machine's file, and run gotunnelctl reload"
    }
}

extension NodePlan {
    fileprivate func reportedRanges(misrouted: [CIDR: String]) -> [NodeRoute] {
        let exclusions: [CIDR] = self.exclusions
        return self.claimedRanges.flatMap { range in
            let routed: [CIDR] = range.subtracting(exclusions)
            let failure: String? = routed.lazy.compactMap { misrouted[$0] }.first
            let carried = NodeRoute(.range(range), failure: failure, sideEffect: self.fakeIPs ?? self.hiddenNetwork(in: routed))
            return (routed.isEmpty ? [] : [carried]) + range.subtracting(routed).map(self.reported(excluding:))
        }
    }

    /// The interfaces that cannot have the role that the file states.
    fileprivate var reportedInterfaces: [NodeRoute] {
        self.roles.entries.filter(\.isConnected).compactMap { entry in
            guard let stated = self.input.statedRoles[InterfacePattern(entry.name)], stated != entry.role else { return nil }
            let reason: String =
                "it cannot have the role \(stated), and stays \(entry.role) (\(entry.reason)); remove it from kubernetes.interfaces"
            return NodeRoute(.other("from \(entry.name)", via: .interface), .interfaceRole, reason)
        }
    }

    fileprivate var reportedTrial: [NodeRoute] {
        let nodes: [NodeRoute] = self.otherNodes.filter { !self.localAddresses.contains($0) }.map { NodeRoute(.node($0)) }
        guard self.family == .ipv4 else { return nodes }
        let reason: String =
            "its Node keeps its own way to the cluster until it has the address \(self.assignment.address); repeat gotunnelctl join"
        return nodes + [NodeRoute(.other("this worker", via: .ownRoute), .onTrial, reason)]
    }

    /// On a controller or an ordinary Node.
    fileprivate var reportedLANHosts: [NodeRoute] {
        guard self.input.isController else { return self.assignment.lanHosts.map { NodeRoute(.ownLANHost($0)) } }
        let distant: [CIDR] = self.distantLANHosts
        return self.assignment.lanHosts.map { host in
            let reason: String =
                "this controller forwards nothing there, because it has no route within a private network; "
                + "if the host is in its network, run ip route add \(host.range) via ROUTER"
            return NodeRoute(.lanHost(host, via: .lan), .distantLANHost, distant.contains(host.range) ? reason : nil)
        }
    }

    fileprivate func reportedNodes(misrouted: [CIDR: String]) -> [NodeRoute] {
        let links: Set<IPAddress> = self.input.links.callers.union(self.input.links.addresses)
        return self.otherNodes.map { node in
            guard !self.localAddresses.contains(node) else {
                // A reinstalled agent of k3s registers with the LAN address, and so looks like another Node.
                let ownNode: String =
                    self.facts.networks.has(node)
                    ? "if that Node is this machine, repeat gotunnelctl join, and delete that Node if it remains; otherwise " : ""
                let reason: String =
                    "it is this machine's own address or gateway, so connections there do not enter the tunnel; "
                    + "\(ownNode)renumber either network"
                return NodeRoute(.excludedNode(node), .outOfReach, reason)
            }
            // If the worker dials a server at that address, the machine in its LAN is that very Node, and nothing is hidden.
            let hidesNeighbour: Bool = self.facts.networks.interface(onLinkWith: node) != nil && !links.contains(node)
            let hidden = "it is also in this machine's LAN: the admitted ports reach the Node, not a neighbour with that address"
            return NodeRoute(.node(node), failure: misrouted[CIDR(node)], sideEffect: hidesNeighbour ? hidden : nil)
        }
    }

    private func reported(excluding range: CIDR) -> NodeRoute {
        if self.mayHaveNodes(in: range) {
            return NodeRoute(.excludedRange(range), .outOfReach, self.reason(forExcluding: range))
        }
        return NodeRoute(
            .excludedRange(range), .sideEffect,
            "this part of node_cidr stays with this machine's own network; choose another node_cidr before it has Nodes")
    }

    private func hiddenNetwork(in routed: [CIDR]) -> String? {
        self.routedNetworks.first { routed.contains(where: $0.overlaps) }.map {
            "it hides this machine's own route to \($0), because Nodes have their addresses there; choose another node_cidr"
        }
    }

    fileprivate var lackOfLinkMark: String? {
        guard self.family == .ipv4, let priority = self.facts.otherRules.rivalForLinkMark else { return nil }
        let mark = String(self.input.linkMark, radix: 16)
        return
            "the routing rule \(priority) of another program matches the mark 0x\(mark), so the links have none, and only their "
            + "addresses keep them out of the tunnel; choose another client.kubernetes.mark"
    }

    private func reason(forExcluding range: CIDR) -> String {
        guard !self.facts.networks.ranges.contains(where: range.overlaps) else {
            return "this machine's own network takes precedence, so the Nodes in it are out of reach; choose another node_cidr"
        }
        return
            "a server's address overlaps node_cidr here, as behind a proxy with fake IPs, so a Node with this address is out of "
            + "reach; give the proxy another range, or choose another node_cidr"
    }

    private var fakeIPs: String? {
        guard self.claimedRanges != self.assignment.ranges,
            let link = self.input.links.addresses.first(where: RangeSet(self.assignment.ranges).contains)
        else { return nil }
        return "a server's name resolves to \(link), as behind a proxy with fake IPs, so only this part of node_cidr is routed. "
            + "A site whose fake IP falls into it is out of reach; give the proxy another range, or choose another node_cidr"
    }

    fileprivate var lackOfFallback: String? {
        guard self.input.isController, self.fallback == nil, !self.assignment.fallbacks.isEmpty else {
            return nil
        }
        return "no other controller is on this machine's subnet, so it reaches no worker "
            + "\(self.family == .ipv6 ? "by IPv6 " : "")while its server is down"
    }

    fileprivate var overlapWithPods: String? {
        let routed: [UInt32] = self.facts.networks.interfacesWithGateway
        let networks: [CIDR] = self.facts.networks.addresses.filter { routed.contains($0.interface) }.map(\.subnet)
        for pool in self.assignment.podRanges {
            guard let network = networks.filter(pool.overlaps).map(\.description).min() else { continue }
            return "the CNI's pool \(pool) overlaps this machine's LAN \(network), so its pods may not reach that LAN, and a pod "
                + "can get a neighbour's address; give the CNI another pool, or renumber the LAN"
        }
        return nil
    }
}
