import Addresses
import Kubernetes
import Testing

@Suite struct ViewTests {
    private static let service = """
        {"metadata": {"name": "kubernetes", "namespace": "default"},
         "spec": {"clusterIPs": ["10.96.0.1"], "ports": [{"name": "https", "port": 443}, {"port": 53, "protocol": "UDP"}]}}
        """
    private static let slice = """
        {"metadata": {"name": "k", "namespace": "default", "labels": {"kubernetes.io/service-name": "kubernetes"}},
         "ports": [{"name": "https", "port": 6443, "protocol": "TCP"}],
         "endpoints": [{"addresses": ["10.0.0.11"], "nodeName": "c1"}, {"addresses": ["fd00::12"], "conditions": {"ready": false}}]}
        """

    @Test func aNodeIsReducedToWhatRoutingNeeds() throws {
        let node: Node = try decode(
            """
            {"metadata": {"name": "c1", "creationTimestamp": "2026-01-01T00:00:00Z",
                          "labels": {"node-role.kubernetes.io/control-plane": ""}},
             "spec": {"podCIDRs": ["10.244.0.0/24", "nonsense"]},
             "status": {"daemonEndpoints": {"kubeletEndpoint": {"Port": 20101}}, "addresses": [
               {"type": "ExternalIP", "address": "203.0.113.1"}, {"type": "Hostname", "address": "C1"},
               {"type": "InternalIP", "address": "::ffff:10.0.0.11"}, {"type": "InternalDNS", "address": "not a name"}]}}
            """)
        #expect(node.isControlPlane && node.kubeletPort == 20_101 && node.podCIDRs.map(\.description) == ["10.244.0.0/24"])
        #expect(node.addresses.map(\.description) == ["10.0.0.11", "203.0.113.1", "c1"])
    }

    @Test func theApiserversAddressesComeFromFourSources() throws {
        var view = KubernetesView()
        view.services = ObjectStore([try decode(Self.service)])
        view.slices = ObjectStore([try decode(Self.slice)])
        view.clusterInfo = ObjectStore([
            try decode(
                #"{"data": {"kubeconfig": "clusters:\n- cluster: {server: 'https://api.internal:8443'}\n  name: ''\nusers: null"}}"#
            )
        ])
        #expect(
            view.apiserverAddresses(publicHosts: [.name("public")]).map(\.description) == [
                "10.0.0.11:6443", "10.96.0.1:443", "[fd00::12]:6443", "api.internal:8443", "public:6443",
            ])
    }

    @Test func indexesFollowChangesAndDeletions() throws {
        let (address, pod, range) = (try #require(Host("10.0.0.1")), try #require(IPAddress("10.0.0.11")), CIDR("10.0.0.0/24"))
        var view = KubernetesView()
        var node = Node(name: "c1", podCIDRs: [try #require(range)], addresses: [address])
        view.nodes = ObjectStore([node])
        view.slices = ObjectStore([try decode(Self.slice)])
        #expect(view.nodes(withAddress: address) == [node] && view.podCIDROwner(of: pod) == node)
        #expect(view.nodes(withEndpoint: pod) == [node])
        let hasChanged = view.nodes.set("c1", to: node)
        #expect(!hasChanged)

        (node.addresses, node.podCIDRs) = ([], [])
        view.nodes.set("c1", to: node)
        view.slices.set("default/k", to: nil)
        #expect(view.nodes(withAddress: address).isEmpty && view.podCIDROwner(of: pod) == nil)
        #expect(view.nodes(withEndpoint: pod).isEmpty)
    }
}
