import Addresses
import AdminModel
import Kubernetes
import Settings

/// The rows of `gotunnelctl routes`. Each shows what the router itself decides for its destination.
enum RouteRows {
    static func of(_ table: ClusterMap, direct: [CIDR]) -> [RouteRow] {
        func row(_ destination: String, _ kind: RouteRow.Kind, probe host: Host, port: Int = 443) -> RouteRow {
            let result = HostPort(host: host, port: port).map { table.routes(to: $0, direct: direct) }
            switch result ?? .failure(.forbidden("\(port) is not a port")) {
            case .success(let routes):
                let via: RouteRow.Via = if case .client(let name, _)? = routes.first { .client(name) } else { .direct }
                return RouteRow(destination: destination, kind: kind, via: via)
            case .failure(.unavailable(let reason)):
                return RouteRow(destination: destination, kind: kind, state: .offline, reason: reason)
            case .failure(let failure):
                return RouteRow(destination: destination, kind: kind, state: .refused, reason: failure.reason)
            }
        }
        var rows = direct.map { RouteRow(destination: "\($0)", kind: .direct, via: .direct) }
        var listed: Set<Host> = []
        for node in (table.watcher?.withView { Array($0.nodes.objects.values) } ?? []).sorted(by: { $0.name < $1.name }) {
            rows.append(row(node.name, .node, probe: .name(node.name), port: node.kubeletPort))
            rows += node.addresses.filter { $0 != .name(node.name) && listed.insert($0).inserted }
                .map { row("\($0)", .address, probe: $0, port: node.kubeletPort) }
            rows += node.podCIDRs.map { row("\($0)", .pods, probe: .address($0.network)) }
        }
        return rows
            + table.claimedDestinations.compactMap { destination in
                switch Claim(destination) {
                case .name(let name)?: row(destination, .route, probe: .name(name))
                case .range(let range)?: row(destination, .route, probe: .address(range.sample))
                case nil: nil
                }
            }
    }
}

extension CIDR {
    /// An address in the range. A default route starts with an unroutable address, so a documentation address stands in for it.
    fileprivate var sample: IPAddress {
        self.length == 0 ? IPAddress(self.network.isIPv6 ? "2001:db8::1" : "192.0.2.1") ?? self.network : self.network
    }
}
