import Addresses
import Settings

/// A server's cache of its Kubernetes cluster. It only answers lookups; which claims to trust is the router's decision.
package struct KubernetesView: Sendable {
    package var nodes = ObjectStore<NodeIndex>()
    package var services = ObjectStore<ServiceIndex>()
    package var slices = ObjectStore<EndpointIndex>()
    /// Not needed for routing, and missing in clusters that kubeadm did not make.
    package var clusterInfo = ObjectStore<NoIndex>()

    /// The Service by which pods reach the apiserver.
    package static let apiserverService = "default/kubernetes"

    package init() {}

    package var isSynced: Bool { self.nodes.isLoaded && self.services.isLoaded && self.slices.isLoaded }

    package func node(named name: String) -> Node? { self.nodes.objects[name] }

    /// The Nodes that list this name or address in their status.
    package func nodes(withAddress host: Host) -> [Node] { self.nodes.index.byAddress[host].compactMap(self.node) }

    /// The oldest Node whose podCIDR contains the address.
    package func podCIDROwner(of address: IPAddress) -> Node? {
        self.nodes.index.byPodCIDR.matches(address).joined().compactMap(self.node).min { $0.isOlder(than: $1) }
    }

    /// The Nodes on which an endpoint has this address.
    package func nodes(withEndpoint address: IPAddress) -> [Node] {
        self.slices.index.nodesByAddress[address].compactMap(self.node)
    }

    package func service(at clusterIP: IPAddress) -> KubernetesService? {
        self.services.index.byClusterIP[clusterIP].first.flatMap { self.services.objects[$0] }
    }

    package func isExternalName(_ name: String) -> Bool { self.services.index.byExternalName[.name(name)].first != nil }

    /// The endpoints behind a port of a Service, slice by slice, each with the port that they listen on.
    package func endpoints(
        of service: KubernetesService, port: NamedPort
    ) -> [(endpoints: [EndpointSlice.Endpoint], port: Int)] {
        self.slices.index.byService[service.key].compactMap { key in
            guard let slice = self.slices.objects[key], let target = slice.ports.first(where: { $0.name == port.name }) else {
                return nil
            }
            return (slice.endpoints, target.number)
        }
    }

    /// The addresses of the apiservers' endpoints.
    package var apiserverEndpoints: [IPAddress] {
        self.slices.index.byService[Self.apiserverService].flatMap { self.slices.objects[$0]?.endpoints.map(\.address) ?? [] }
    }

    /// The ports of those endpoints.
    package var apiserverPorts: Set<Int> {
        Set(self.slices.index.byService[Self.apiserverService].flatMap { self.slices.objects[$0]?.ports.map(\.number) ?? [] })
    }

    /// Every address at which something on a node may try to reach the apiserver.
    /// - Parameter publicHosts: the tunnel servers' advertised hosts, which are taken at the apiserver's port.
    package func apiserverAddresses(publicHosts: [Host]) -> [HostPort] {
        var addresses = Set(self.clusterInfo.objects.values.compactMap(\.endpoint))
        if let service = self.services.objects[Self.apiserverService] {
            for port in service.ports {
                addresses.formUnion(service.clusterIPs.compactMap { HostPort(host: .address($0), port: port.number) })
                for (endpoints, port) in self.endpoints(of: service, port: port) {
                    let hosts = endpoints.map { Host.address($0.address) } + publicHosts
                    addresses.formUnion(hosts.compactMap { HostPort(host: $0, port: port) })
                }
            }
        }
        return addresses.sorted { $0.description < $1.description }
    }
}

extension KubernetesView {
    /// Only the control plane is asked, because a worker's kubelet can report any version.
    package var distribution: Distribution? {
        self.nodes.objects.values.lazy.filter(\.isControlPlane).compactMap(\.distribution).first
    }

    /// Returns those of the apiserver's addresses that stand for one machine.
    package func ownAddressesOfControllers(among addresses: [HostPort]) -> [HostPort] {
        let controllers: [IPAddress] = self.nodes.objects.values.filter(\.isControlPlane).compactMap(\.internalIPv4)
        let own = Set(self.apiserverEndpoints + controllers)
        return addresses.filter { candidate in
            guard let address = candidate.address else { return false }
            return !address.isIPv6 && own.contains(address)
        }
    }
}
