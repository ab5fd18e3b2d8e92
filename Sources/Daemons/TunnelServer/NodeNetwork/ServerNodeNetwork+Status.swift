import Addresses
import AdminModel
import ClusterAPI
import ClusterRecords
import Kubernetes
import NodeNetwork
import TunnelWire

/// What a server says of the node network: its status, how it reaches the other machines, and the rows that show both.
extension ServerNodeNetwork {
    var status: NodeNetworkStatus {
        guard let table = self.routing.nodes?.current, var status = self.deviceReport?.status else {
            return NodeNetworkStatus(.off)
        }
        status.problems += Self.untoldNodes(table)
        return status
    }

    /// - Parameter offline: the workers without a link. Their sessions may still be waiting for one.
    func addresses(offline: Set<String>) -> [NodeAddressStatus] {
        guard let table = self.routing.nodes?.current, self.nodeDevice != nil else { return [] }
        return self.knownAddresses(table, offline: offline) + self.strayNodes
    }

    /// What `gotunnelctl routes` shows.
    func rows(offline: Set<String>) -> [RouteRow] {
        guard let table = self.routing.nodes?.current, var rows = self.deviceReport?.rows else { return [] }
        rows += self.knownAddresses(table, offline: offline).map { RouteRow($0) }
        rows += Self.untoldNodes(table).map { RouteRow(inNodeNetwork: $0.subject, via: nil, problem: $0) }
        // A stray Node explains what the guard drops for it, so it comes first.
        return self.strayNodes.map { RouteRow($0) } + rows
    }

    private var deviceReport: DeviceReport? {
        guard let report = self.nodeDevice?.report else { return nil }
        guard let range = self.settings.current.kubernetes?.nodeCIDR else { return report }
        // The cluster may grow into the range long after the addresses were assigned.
        return report.noting(Self.overlap(of: range, withClusterOf: self.routing.watcher).map { "node_cidr \($0)" }, of: range)
    }

    private var strayNodes: [NodeAddressStatus] {
        StrayNodes(self.routing, self.store.records, earlier: self.nodeDevice?.assignment).addresses
    }

    private func knownAddresses(_ table: NodeTable, offline: Set<String>) -> [NodeAddressStatus] {
        let owned: [NodeAddressStatus] = (self.ipv4Addresses(table, offline: offline) + self.ipv6Addresses(table)).map { status in
            // A session that waits for its worker's return keeps its claims, but they carry nothing.
            guard status.isOfOnlineWorker, let worker = status.worker, offline.contains(worker) else { return status }
            return status.with(.offline, "\(worker) is offline")
        }
        return owned + self.controllersWithoutServer(table) + self.nodesWithoutWorker(table)
    }

    private func ipv4Addresses(_ table: NodeTable, offline: Set<String>) -> [NodeAddressStatus] {
        let reported: [String: IPAddress] =
            self.routing.watcher?.withView { $0.nodes.objects.compactMapValues(\.internalIPv4) } ?? [:]
        let linked: Set<String> = self.directory.clientNames.subtracting(offline)
        return table.owners.sorted { $0.key < $1.key }.compactMap { number, owner -> NodeAddressStatus? in
            switch owner {
            case .server(let name, isInternalIP: false): return NodeAddressStatus("\(number)", carrier: .init(.controller, name))
            case .worker(let name):
                let status = NodeAddressStatus("\(number)", carrier: .init(.worker, name))
                let move: NodeMove? = table.moves[name]
                if self.routing.packetCarriers(of: name).isEmpty {
                    // Its Node has gone back, and the address is only kept for it.
                    if move?.phase == .outside, reported[name]?.node != number { return nil }
                    return status.with(
                        .offline,
                        linked.contains(name) ? "its client has no node_network, or may not use it" : "its client is not linked")
                }
                if let problem = self.routing.nodes?.problem(of: name) { return status.with(.offline, "on \(name): \(problem)") }
                guard move == nil else {
                    return status.with(
                        .onTrial,
                        "its Node keeps its own way to the cluster until it has the address \(number); repeat gotunnelctl join there"
                    )
                }
                guard let other = reported[name], other.node != number else { return status }
                return status.with(
                    .wrongInternalIP, "its Node has the InternalIP \(other); start its kubelet with --node-ip=\(number)")
            case .ordinary(let name):
                let problem: String? =
                    self.routing.packetCarriers(of: name).isEmpty
                    ? "the client of \(name) is not linked, so packets for it take the LAN, from a controller that is in it"
                    : self.routing.nodes?.problem(of: name).map { "on \(name): \($0)" }
                return NodeAddressStatus("\(number)", carrier: .init(.ordinaryNode, name)).with(.ordinaryNode, problem)
            default: return nil
            }
        }
    }

    private static func untoldNodes(_ table: NodeTable) -> [NodeNetworkProblem] {
        func problem(_ count: Int, limit: Int, family: String) -> NodeNetworkProblem? {
            guard count > 0 else { return nil }
            let reason: String =
                "workers learn the \(family) addresses of at most \(limit) controllers and ordinary Nodes, so they do not reach "
                + "\(count) with the highest addresses; delete the Nodes that are gone, or join some as workers"
            return NodeNetworkProblem(.outOfReach, about: "ordinary Nodes", reason)
        }
        return [
            problem(table.untold.ipv4, limit: NodeNetworkInfo.nonWorkerLimit, family: "IPv4"),
            problem(table.untold.ipv6, limit: NodeNetworkInfo.Details.ipv6InternalIPLimit, family: "IPv6"),
        ].compactMap(\.self)
    }

    private func nodesWithoutWorker(_ table: NodeTable) -> [NodeAddressStatus] {
        let nodes: [Node] = self.routing.watcher?.withView { Array($0.nodes.objects.values) } ?? []
        let ranges: [CIDR] = table.assignment?.ranges ?? []
        return nodes.sorted { $0.name < $1.name }.compactMap { node in
            guard let address = node.internalIPv4?.node, table.owners[address] == nil, table.workers[node.name] == nil,
                ranges.contains(where: { $0.contains(address.ip) })
            else { return nil }
            let reason: String =
                "no worker has the address of the Node \(node.name), as after a removal or a restore; "
                + "join it again after gotunnelctl invite \(node.name), or give it and its pods up with kubectl delete node \(node.name)"
            return NodeAddressStatus("\(address)").with(.outOfReach, reason)
        }
    }

    /// A server that is down or starting has no InternalIP either, and other checks report that.
    private func controllersWithoutServer(_ table: NodeTable) -> [NodeAddressStatus] {
        let carrying = Set(
            self.directory.otherServers.filter { $0.member.state == .alive && ($0.record?.internalIP ?? 0) != 0 }
                .map(\.member.name)
        )
        let voters: [ServerName] = self.directory.leadership?.voters.voters.map(\.name) ?? []
        guard table.assignment?.controller?.internalIP != nil, !voters.isEmpty,
            carrying.union([self.directory.name]).isSuperset(of: voters)
        else { return [] }
        let controllers: [Node] = self.routing.watcher?.withView { $0.nodes.objects.values.filter(\.isControlPlane) } ?? []
        return controllers.sorted { $0.name < $1.name }.compactMap { node in
            guard let address = node.internalIPv4?.node, table.owners[address] == .nodeWithoutDaemon else { return nil }
            let reason: String =
                "the control plane Node \(node.name) runs no gotunnel server of this cluster, so without a route by hand its apiserver "
                + "reaches no worker; join it with an invitation from gotunnelctl invite --controller, or delete the Node if it is gone"
            return NodeAddressStatus("\(address)").with(.noServer, reason)
        }
    }

    /// Of each worker, and of the other servers that lack IPv6.
    private func ipv6Addresses(_ table: NodeTable) -> [NodeAddressStatus] {
        guard let assignment = table.assignment, assignment.isDualStack else { return [] }
        let reported: [String: IPAddress?] = self.routing.watcher?.withView { $0.nodes.objects.mapValues(\.internalIPv6) } ?? [:]
        let capable: Set<ServerName> = Set(
            self.directory.otherServers.filter { $0.record?.carriesIPv6 ?? false }.map(\.member.name))
        func lacking(_ name: String, at address: IPAddress) -> NodeAddressStatus {
            NodeAddressStatus("\(address)", isIPv6: true)
                .with(.outOfReach, "\(name) is reached only by IPv4: gotunnelctl routes there says why")
        }
        return table.owners.sorted { $0.key < $1.key }.compactMap { node, owner in
            switch owner {
            case .server(let name, isInternalIP: true) where !capable.contains(name):
                return assignment.ipv6InternalIPs[node.ip].map { lacking(name, at: $0) }
            case .ordinary(let name) where self.routing.carriesIPv6(name) == false:
                return assignment.ipv6InternalIPs[node.ip].map { lacking(name, at: $0) }
            case .worker(let name):
                let address: IPAddress = node.uniqueLocal.ip
                // Its IPv4 address tells if it is offline.
                guard table.moves[name] == nil, let carriesIPv6 = self.routing.carriesIPv6(name) else { return nil }
                guard carriesIPv6 else { return lacking(name, at: address) }
                let status = NodeAddressStatus("\(address)", isIPv6: true, carrier: .init(.worker, name))
                guard let other = reported[name], other != address else { return status }
                return status.with(
                    .wrongInternalIP,
                    "its Node has \(other.map { "the IPv6 InternalIP \($0)" } ?? "no IPv6 InternalIP"); "
                        + "start its kubelet with --node-ip=\(node),\(address)")
            default: return nil
            }
        }
    }
}
