import Addresses
import AdminModel
import Provisioning

/// What a daemon's routes say about its node network. Pure.
struct NodeRoutes {
    enum State: Equatable {
        case up(NodeIP)
        case waiting(String)
        /// Waiting will not help.
        case refused(String)
    }

    let all: [RouteRow]
    private let rows: [RouteRow]

    init(_ routes: [RouteRow]) {
        self.all = routes
        self.rows = routes.filter { $0.kind == .nodeNetwork }
    }

    var state: State {
        guard let address = NodeIP(self.rows.filter { $0.via == .local }.compactMap { IPAddress($0.destination) }) else {
            guard let row = self.rows.first else { return .waiting("the daemon runs without node_network") }
            return row.state == .refused ? .refused(row.reason ?? "") : .waiting(row.reason ?? "")
        }
        // Until a server confirms it, the address is only the stored one.
        return self.rows.first { $0.via == .tunnel && $0.state == .offline && !$0.isIPv6 }.map { .waiting($0.reason ?? "") }
            ?? .up(address)
    }

    /// On a worker: the IPv4 range that has its node address.
    var ownRange: CIDR? {
        guard case .up(let address) = self.state else { return nil }
        return self.rows.filter { $0.via == .tunnel }.compactMap { CIDR($0.destination) }.first { $0.contains(address.ipv4) }
    }

    /// On a worker: the IPv4 addresses of the Nodes that are not workers.
    private var nonWorkers: [IPAddress] {
        self.rows.filter { $0.via == .tunnel && !$0.isIPv6 }.compactMap { IPAddress($0.destination) }
    }

    /// On a worker: the apiservers' addresses that the device also carries, as an agent needs for the other ports.
    var controllerApiservers: [HostPort] {
        let nonWorkers: [IPAddress] = self.nonWorkers
        return self.all.filter { $0.kind == .intercept }.compactMap { HostPort($0.destination) }.filter {
            $0.address.map(nonWorkers.contains) ?? false
        }
    }

    var apiserver: HostPort? {
        self.controllerApiservers.first
            ?? (self.nonWorkers.count == 1 ? HostPort(host: .address(self.nonWorkers[0]), port: 6_443) : nil)
    }

    /// On a worker: where an agent that is installed as the manual says looks for the apiserver. That of k3s or RKE2 needs the
    /// controllers' own addresses, which are not intercepted.
    func apiserversForAgent(endpointHost: String?) -> [HostPort] {
        let rows: [RouteRow] = self.all.filter { $0.kind == .intercept }
        let pinned: [HostPort] = rows.filter { $0.via == .tunnel }.compactMap { HostPort($0.destination) }
        let all: [HostPort] = rows.compactMap { HostPort($0.destination) }
        return [pinned, all.filter { "\($0.host)" == endpointHost }].first { !$0.isEmpty } ?? all
    }

    /// What the device hides on this machine, and what it cannot reach.
    var sideEffects: [String] {
        Self.reasons(of: self.rows.filter { $0.via == .local || $0.via == nil || ($0.via == .tunnel && $0.state == .ok) })
    }

    /// On a server: the side effects that only say that a control plane Node runs no server.
    var absentControllers: [String] { Self.reasons(of: self.rows.filter { $0.via == nil && $0.state == .ok }) }

    private static func reasons(of rows: [RouteRow]) -> [String] {
        rows.compactMap { row in row.reason.map { "\(row.destination): \($0)" } }
    }

    /// On a server: the tunnelled Nodes that the apiserver reaches only through the egress selector. One that is offline and has
    /// a node address gets the benefit of the doubt.
    var nodesNeedingEgress: [String] {
        self.all.filter { $0.kind == .node && $0.via != .direct }.filter { node in
            guard let row = self.rows.first(where: { $0.via == .client(node.destination) }) else { return true }
            return row.state == .ok ? row.reason != nil : node.state == .ok
        }.map(\.destination)
    }
}
