import Addresses
import AdminModel
import ClusterAPI
import Kubernetes
import TunnelWire

extension ServerNodeNetwork {
    /// What `gotunnelctl routes` shows.
    /// - Parameter offline: the workers without a link. Their sessions may still be waiting for one.
    func rows(offline: Set<String>) -> [RouteRow] {
        guard let table = self.routing.nodes?.current, var rows = self.nodeDevice?.rows else { return [] }
        // The cluster may grow into the range long after the addresses were assigned.
        if let range = self.settings.current.kubernetes?.nodeCIDR,
            let index = rows.firstIndex(where: { $0.destination == "\(range)" && $0.reason == nil })
        {
            rows[index].reason = Self.overlap(of: range, withClusterOf: self.routing.watcher).map { "node_cidr \($0)" }
        }
        let reported = self.routing.watcher?.withView { $0.nodes.objects.compactMapValues(\.internalIPv4) } ?? [:]
        let linked: Set<String> = self.directory.clientNames.subtracting(offline)
        return rows
            + table.owners.sorted { $0.key < $1.key }.compactMap { number, owner in
                var row = RouteRow(destination: "\(number)", kind: .nodeNetwork)
                switch owner {
                case .server(let name, isInternalIP: false): row.via = .server(name)
                case .worker(let name):
                    row.via = .client(name)
                    if self.routing.packetCarriers(of: name).isEmpty {
                        row.state = .offline
                        row.reason = linked.contains(name) ? "its client has no node_network" : "its client is not linked"
                    } else if let problem = self.routing.nodes?.problem(of: name) {
                        row.state = .offline
                        row.reason = "on \(name): \(problem)"
                    } else if let other = reported[name], other.node != number {
                        row.reason = "its Node has the InternalIP \(other); start its kubelet with --node-ip=\(row.destination)"
                    }
                case .ordinary(let name):
                    row.via = .ordinaryNode(name)
                    row.reason =
                        self.routing.packetCarriers(of: name).isEmpty
                        ? "the client of \(name) is not linked, so packets for it take the LAN, from a controller that is in it"
                        : self.routing.nodes?.problem(of: name).map { "on \(name): \($0)" }
                default: return nil
                }
                return row
            } + self.ipv6Rows(table) + self.controllersWithoutServer(table) + self.nodesWithoutWorker(table)
            + Self.untoldNodes(table) + StrayNodes(self.routing, self.store.records, earlier: self.nodeDevice?.assignment).rows
    }

    private static func untoldNodes(_ table: NodeTable) -> [RouteRow] {
        func row(_ count: Int, limit: Int, family: String) -> RouteRow? {
            guard count > 0 else { return nil }
            let reason: String =
                "workers learn the \(family) addresses of at most \(limit) controllers and ordinary Nodes, so they do not reach "
                + "\(count) with the highest addresses; delete the Nodes that are gone, or join some as workers"
            return RouteRow(destination: "ordinary Nodes", kind: .nodeNetwork, state: .refused, reason: reason)
        }
        return [
            row(table.untold.ipv4, limit: NodeNetworkInfo.hostLimit, family: "IPv4"),
            row(table.untold.ipv6, limit: NodeNetworkInfo.Details.ipv6HostLimit, family: "IPv6"),
        ].compactMap(\.self)
    }

    private func nodesWithoutWorker(_ table: NodeTable) -> [RouteRow] {
        let nodes: [Node] = self.routing.watcher?.withView { Array($0.nodes.objects.values) } ?? []
        let ranges: [CIDR] = table.assignment?.ranges ?? []
        return nodes.sorted { $0.name < $1.name }.compactMap { node in
            guard let address = node.internalIPv4?.node, table.owners[address] == nil, table.workers[node.name] == nil,
                ranges.contains(where: { $0.contains(address.ip) })
            else { return nil }
            let reason: String =
                "no worker has the address of the Node \(node.name), as after a removal or a restore; "
                + "join it again after gotunnelctl invite \(node.name), or give it and its pods up with kubectl delete node \(node.name)"
            return RouteRow(destination: "\(address)", kind: .nodeNetwork, state: .refused, reason: reason)
        }
    }

    /// A server that is down or starting has no InternalIP either, and other checks report that.
    private func controllersWithoutServer(_ table: NodeTable) -> [RouteRow] {
        let carrying = Set(
            self.directory.otherServers.filter { $0.member.state == .alive && ($0.record?.nodeHost ?? 0) != 0 }.map(\.member.name)
        )
        let voters: [ServerName] = self.directory.leadership?.voters.voters.map(\.name) ?? []
        guard table.assignment?.controller?.internalIP != nil, !voters.isEmpty,
            carrying.union([self.directory.name]).isSuperset(of: voters)
        else { return [] }
        let controllers: [Node] = self.routing.watcher?.withView { $0.nodes.objects.values.filter(\.isControlPlane) } ?? []
        return controllers.sorted { $0.name < $1.name }.compactMap { node in
            guard let address = node.internalIPv4?.node, table.owners[address] == .host else { return nil }
            let reason: String =
                "the control plane Node \(node.name) runs no gotunnel server of this cluster, so without a route by hand its apiserver "
                + "reaches no worker; join it with an invitation from gotunnelctl invite --controller, or delete the Node if it is gone"
            return RouteRow(destination: "\(address)", kind: .nodeNetwork, reason: reason)
        }
    }

    /// Of each worker, and of the other servers that lack IPv6.
    private func ipv6Rows(_ table: NodeTable) -> [RouteRow] {
        guard let assignment = table.assignment, assignment.isDualStack else { return [] }
        let reported: [String: IPAddress?] = self.routing.watcher?.withView { $0.nodes.objects.mapValues(\.internalIPv6) } ?? [:]
        let capable: Set<ServerName> = Set(
            self.directory.otherServers.filter { $0.record?.carriesIPv6 ?? false }.map(\.member.name))
        func lacking(_ name: String, at address: IPAddress) -> RouteRow {
            RouteRow(
                destination: "\(address)", kind: .nodeNetwork, state: .refused,
                reason: "\(name) is reached only by IPv4: it runs a version before 0.5.0, or gotunnelctl routes there says why")
        }
        return table.owners.sorted { $0.key < $1.key }.compactMap { node, owner in
            switch owner {
            case .server(let name, isInternalIP: true) where !capable.contains(name):
                return assignment.ipv6Hosts[node.ip].map { lacking(name, at: $0) }
            case .ordinary(let name) where self.routing.carriesIPv6(name) == false:
                return assignment.ipv6Hosts[node.ip].map { lacking(name, at: $0) }
            case .worker(let name):
                let address: IPAddress = node.uniqueLocal.ip
                // The row for IPv4 tells if it is offline.
                guard let carriesIPv6 = self.routing.carriesIPv6(name) else { return nil }
                guard carriesIPv6 else { return lacking(name, at: address) }
                var row = RouteRow(destination: "\(address)", kind: .nodeNetwork, via: .client(name))
                if let other = reported[name], other != address {
                    row.reason =
                        "its Node has \(other.map { "the IPv6 InternalIP \($0)" } ?? "no IPv6 InternalIP"); "
                        + "start its kubelet with --node-ip=\(node),\(address)"
                }
                return row
            default: return nil
            }
        }
    }
}
