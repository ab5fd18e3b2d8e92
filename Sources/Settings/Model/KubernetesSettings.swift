/// `server.kubernetes`: the cluster whose Nodes, Services and EndpointSlices the server routes by.
package struct ServerKubernetesSettings: Sendable, Equatable {
    /// The path of a kubeconfig file.
    package var kubeconfig: String
}

/// `server.egress`: the listeners for kube-apiserver's egress selector.
package struct EgressSettings: Sendable, Equatable {
    /// What only a restart can change.
    package struct Listeners: Sendable, Equatable {
        /// The path of a Unix socket.
        package var socket: String?
        /// The user ids that may connect to the socket.
        package var allowUIDs: [Int] = [0]
        /// A TCP address, which requires mutual TLS.
        package var address: HostPort?
        package var tls: ServerTLSSettings?
        /// The common names or DNS names of the client certificates that may connect to the TCP address.
        package var clientNames: [String] = []
    }

    package var listeners = Listeners()
    /// Ranges that the server dials itself, besides the addresses of untunnelled Nodes.
    package var direct: [CIDR] = []
}

/// `client.kubernetes`: this machine is a node of the servers' cluster.
package struct ClientKubernetesSettings: Sendable, Equatable {
    package var interceptsApiserver = true
    /// Where streams to this node's kubelet are connected.
    package var kubelet = HostPort(unchecked: .address(.loopback), port: 10_250)
    /// The port of the transparent listener. Fixed, so that the rules stay valid from one process to the next.
    package var interceptPort = 17_443
    /// The packet mark of intercepted traffic. The default avoids the bits of kube-proxy (0xC000), Calico (0xFFFF0000), Cilium
    /// (0x0F00) and the portmap plugin (0x2000).
    package var mark: UInt32 = 0x1000
    /// The routing table that delivers marked packets locally.
    package var routeTable = 17_000
    /// Where this node's pods have their addresses, if the CNI does not use the Node's podCIDR.
    package var podCIDRs: [CIDR] = []

    package init() {}
}

extension ServiceSettings {
    /// The service that intercepted connections are opened to.
    package static let apiserverName = "apiserver"

    /// `services`, with this controller's own kube-apiserver unless they have a service of that name.
    static func includingApiserver(_ services: [ServiceSettings]) -> [ServiceSettings] {
        guard !services.contains(where: { $0.name == apiserverName }) else { return services }
        var apiserver = ServiceSettings(
            name: apiserverName, targets: [.network(HostPort(unchecked: .address(.loopback), port: 6_443))])
        apiserver.health = HealthSettings(.https)
        apiserver.health.path = "/readyz"
        // Its certificate does not name 127.0.0.1, and the check sends no credentials.
        apiserver.health.insecure = true
        return (services + [apiserver]).sorted { $0.name < $1.name }
    }
}
