import Addresses
import Kubernetes
import Settings

/// Decides where a connection from kube-apiserver goes. Pure; docs/reference/egress-routing.md has the rules for operators.
///
/// A kubelet writes its own Node's addresses and its pods' addresses, so a worker can claim anything there. Such a claim is used
/// only if nothing else accounts for the address: what the server would dial itself takes precedence, and a tie is refused.
struct AddressRouter {
    enum Route: Sendable, Equatable {
        /// The server dials it.
        case dial(HostPort)
        /// A stream to a client, which dials it. The client's own name stands for its kubelet.
        case client(String, HostPort)
        /// A Service's `externalName`. The server resolves it, and routes its addresses.
        case resolve(HostPort)
    }

    enum Failure: Error, Equatable {
        case forbidden(String)
        /// Several nodes or clients claim it.
        case ambiguous(String)
        /// Temporary; worth a retry.
        case unavailable(String)

        var reason: String {
            switch self {
            case .forbidden(let reason), .ambiguous(let reason), .unavailable(let reason): reason
            }
        }
    }

    /// Nil without `server.kubernetes`.
    var view: KubernetesView?
    var claims = ClaimTable()
    /// The names of the Nodes whose clients have ever linked.
    var tunnelled: Set<String> = []
    var direct: [CIDR] = []

    private static let endpointsToTry = 3

    /// The routes to try, in order; never empty.
    /// - Parameter turn: differs from call to call, to spread connections over a Service's endpoints.
    func routes(to target: HostPort, turn: Int = 0) throws(Failure) -> [Route] {
        if let view = self.view, !view.isSynced {
            throw .unavailable("the server has not loaded the cluster's Nodes and Services yet; see its log")
        }
        switch target.host.unmapped {
        case .name(let name): return [try self.route(toName: name, port: target.port)]
        case .address(let address):
            guard let service = self.view?.service(at: address) else { return [try self.route(to: address, port: target.port)] }
            return try self.routes(to: service, port: target.port, isIPv6: address.isIPv6, turn: turn)
        }
    }

    private func routes(to service: KubernetesService, port: Int, isIPv6: Bool, turn: Int) throws(Failure) -> [Route] {
        guard let named = service.ports.first(where: { $0.number == port }) else {
            throw .forbidden("Service \(service.key) has no TCP port \(port)")
        }
        let slices = self.view?.endpoints(of: service, port: named) ?? []
        func endpoints(where isUsable: (EndpointSlice.Endpoint) -> Bool) -> [(endpoint: EndpointSlice.Endpoint, port: Int)] {
            slices.flatMap { slice in
                slice.endpoints.filter { isUsable($0) && $0.address.isIPv6 == isIPv6 }.map { ($0, slice.port) }
            }
        }
        var ready = endpoints(where: \.isReady)
        // As kube-proxy does.
        if ready.isEmpty { ready = endpoints(where: \.isDraining) }
        var routes: [Route] = []
        var failure = Failure.unavailable("Service \(service.key) has no ready endpoint")
        for offset in ready.indices where routes.count < Self.endpointsToTry {
            let (endpoint, port) = ready[(turn % ready.count + offset) % ready.count]
            do { routes.append(try self.route(to: endpoint, port: port)) } catch { failure = error }
        }
        guard !routes.isEmpty else { throw failure }
        return routes
    }

    private func route(to endpoint: EndpointSlice.Endpoint, port: Int) throws(Failure) -> Route {
        if let node = endpoint.node.flatMap({ self.view?.node(named: $0) }) {
            return try self.route(to: endpoint.address, port: port, on: node)
        }
        // The endpoint is on no known Node, so no worker's claim to its address counts.
        guard let route = try self.trustedRoute(to: endpoint.address, port: port) else {
            throw self.noRoute(to: endpoint.address)
        }
        return route
    }

    private func route(toName name: String, port: Int) throws(Failure) -> Route {
        if let node = self.view?.node(named: name) { return try self.route(toNode: node, port: port) }
        let nodes = self.view?.nodes(withAddress: .name(name)) ?? []
        if let node = nodes.first(where: { !self.isTunnelled($0) }) { return try self.route(toNode: node, port: port) }
        let clients = self.claims.claimants(of: .name(name))
        guard let owner = try self.only(clients + nodes.map(\.name), at: name) else {
            if let view = self.view, view.isExternalName(name) { return .resolve(try self.target(.name(name), port)) }
            throw .forbidden("\(name) is neither a Node nor in any client's addresses")
        }
        if clients.isEmpty, let node = nodes.first { return try self.route(toNode: node, port: port) }
        return .client(owner, try self.target(.name(name), port))
    }

    private func route(to address: IPAddress, port: Int) throws(Failure) -> Route {
        if let route = try self.trustedRoute(to: address, port: port) { return route }
        guard let view = self.view else { throw self.noRoute(to: address) }
        let holders = view.nodes(withAddress: .address(address))
        var nodes = holders + view.nodes(withEndpoint: address)
        // A podCIDR outranks claims, but not those of older Nodes: a Node can be created with any podCIDR.
        if let owner = view.podCIDROwner(of: address) { nodes = [owner] + nodes.filter { $0.isOlder(than: owner) } }
        guard try self.only(nodes.map(\.name), at: "\(address)") != nil, let node = nodes.first else {
            throw self.noRoute(to: address)
        }
        // The address may be a public one that the node does not have itself.
        if holders.contains(node), port == node.kubeletPort { return try self.route(toNode: node, port: port) }
        return try self.route(to: address, port: port, on: node)
    }

    /// A route that does not depend on what a tunnelled Node reports about itself, if there is one.
    private func trustedRoute(to address: IPAddress, port: Int) throws(Failure) -> Route? {
        let target = try self.target(.address(address), port)
        if self.direct.contains(where: { $0.contains(address) }) { return .dial(target) }
        if let view = self.view {
            let nodes =
                view.nodes(withAddress: .address(address)) + view.nodes(withEndpoint: address)
                + [view.podCIDROwner(of: address)].compactMap(\.self)
            if nodes.contains(where: { !self.isTunnelled($0) }) { return .dial(target) }
        }
        return try self.only(self.claims.claimants(of: .address(address)), at: "\(address)").map { .client($0, target) }
    }

    private func route(toNode node: Node, port: Int) throws(Failure) -> Route {
        if self.isTunnelled(node), port == node.kubeletPort {
            return try self.stream(to: node, try self.target(.name(node.name), port))
        }
        guard let address = node.primaryAddress else { throw .unavailable("Node \(node.name) has no IP address") }
        return try self.route(to: address, port: port, on: node)
    }

    private func route(to address: IPAddress, port: Int, on node: Node) throws(Failure) -> Route {
        let target = try self.target(.address(address), port)
        return self.isTunnelled(node) ? try self.stream(to: node, target) : .dial(target)
    }

    /// Never falls back to a direct dial: on the controller's network the node's address is another machine's, or unused.
    private func stream(to node: Node, _ target: HostPort) throws(Failure) -> Route {
        guard self.claims.isOnline(node: node.name) else {
            throw .unavailable("Node \(node.name) is offline: its gotunnel-client has no link to any server")
        }
        return .client(node.name, target)
    }

    /// Every target is built here, so that no route leads to an unroutable address.
    private func target(_ host: Host, _ port: Int) throws(Failure) -> HostPort {
        if case .address(let address) = host, !address.isRoutable {
            throw .forbidden("\(address) is a loopback, link-local or multicast address, which is never routed")
        }
        guard let target = HostPort(host: host, port: port) else { throw .forbidden("\(port) is not a port") }
        return target
    }

    private func isTunnelled(_ node: Node) -> Bool { !node.isControlPlane && self.tunnelled.contains(node.name) }

    private func only(_ names: [String], at place: String) throws(Failure) -> String? {
        guard names.contains(where: { $0 != names[0] }) else { return names.first }
        let owners = Set(names).sorted()
        let listed = owners.prefix(2).joined(separator: " and ") + (owners.count > 2 ? " and \(owners.count - 2) more" : "")
        let fix = "; start kube-apiserver with --kubelet-preferred-address-types=Hostname,InternalIP"
        throw .ambiguous("\(place) belongs to \(listed)\(self.view == nil ? "" : fix)")
    }

    private func noRoute(to address: IPAddress) -> Failure {
        .forbidden(
            "\(address) belongs to no Node, pod, Service or client; to let the server dial it, add it to server.egress.direct")
    }
}
