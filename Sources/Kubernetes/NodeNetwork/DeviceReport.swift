import Addresses
import AdminModel
import Settings

/// What the device knows of itself. The status, the rows of `gotunnelctl routes` and the findings are all made from it. Pure.
package enum DeviceReport: Sendable {
    /// `isRefused` says that waiting will not help.
    case down(reason: String, isRefused: Bool)
    case up(NodeNetworkStatus.Role, [NodeRoute])

    package var rows: [RouteRow] {
        switch self {
        case .down(let reason, let isRefused):
            let state: RouteRow.State = isRefused ? .refused : .offline
            return [RouteRow(destination: NodeNetworkStatus.subject, kind: .nodeNetwork, state: state, reason: reason)]
        case .up(_, let routes): return routes.map(\.row)
        }
    }

    package var status: NodeNetworkStatus {
        switch self {
        case .down(let reason, let isRefused): NodeNetworkStatus(isRefused ? .refused : .waiting, reason: reason)
        case .up(let role, let routes): Self.status(of: routes, as: role)
        }
    }

    /// On a worker. `obstacle` says why no server takes its packets; nil if one does.
    package func obstructed(by obstacle: String?) -> DeviceReport {
        guard let obstacle else { return self }
        return self.mapRoutes { route in
            switch route.destination {
            case .range, .node: return NodeRoute(route.destination, .notCarried, obstacle)
            default: return route
            }
        }
    }

    /// Adds what only the daemon knows about a range, unless that has a problem already.
    package func noting(_ sideEffect: String?, of range: CIDR) -> DeviceReport {
        self.mapRoutes { $0 == NodeRoute(.range(range)) ? NodeRoute(.range(range), .sideEffect, sideEffect) : $0 }
    }

    private func mapRoutes(_ transform: (NodeRoute) -> NodeRoute) -> DeviceReport {
        guard case .up(let role, let routes) = self else { return self }
        return .up(role, routes.map(transform))
    }

    private static func status(of routes: [NodeRoute], as role: NodeNetworkStatus.Role) -> NodeNetworkStatus {
        var status = NodeNetworkStatus(.up)
        status.role = role
        status.problems = routes.compactMap(\.problem)
        for route in routes {
            switch route.destination {
            case .own(let address) where address.isIPv6: status.ipv6Address = "\(address)"
            case .own(let address): status.address = "\(address)"
            case .range(let range): status.ranges.append("\(range)")
            case .node(let address): status.nodes.append("\(address)")
            case .lanHost(let host, _):
                let ports: [ClosedRange<Int>] = host.ports.map { $0.first...$0.last }
                status.lanHosts.append(.init(range: "\(host.range)", ports: ports, routed: route.problem == nil))
            case .excludedRange, .excludedNode, .ownLANHost, .guarded, .other: break
            }
        }
        if let interruption = status.interruption {
            status.state = .waiting
            status.reason = interruption.message
        }
        return status
    }
}
