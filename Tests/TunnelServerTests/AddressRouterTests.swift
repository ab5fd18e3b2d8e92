import Addresses
import Kubernetes
import Settings
import Support
import Testing
import TunnelWire

@testable import TunnelServer

/// A controller, an ordinary worker, and two tunnelled workers with the same private address.
@Suite struct AddressRouterTests {
    private var router = AddressRouter()

    init() {
        var view = KubernetesView()
        view.nodes = ObjectStore([
            Node(
                name: "c1", created: "1", isControlPlane: true, podCIDRs: Self.ranges("10.244.0.0/24"),
                addresses: Self.hosts("10.0.0.11")),
            Node(name: "lan", created: "2", podCIDRs: Self.ranges("10.244.1.0/24"), addresses: Self.hosts("10.0.0.20")),
            Node(
                name: "w1", created: "3", podCIDRs: Self.ranges("10.244.3.0/24"),
                addresses: Self.hosts("192.168.1.10", "198.51.100.1", "host-1")),
            Node(name: "w2", created: "4", podCIDRs: Self.ranges("10.244.4.0/24"), addresses: Self.hosts("192.168.1.10")),
        ])
        view.services = ObjectStore([
            KubernetesService(
                key: "n/hook", clusterIPs: [IPAddress("10.96.0.5")].compactMap(\.self),
                ports: [NamedPort(name: "https", number: 443)])
        ])
        view.slices = ObjectStore([])
        self.router = AddressRouter(view: view, tunnelled: ["w1", "w2"])
        for name in ["w1", "w2"] { self.router.claims.set(RouteClaims(isNode: true), of: name, at: "c1") }
    }

    private static func hosts(_ texts: String...) -> [Host] { texts.compactMap { Host($0) } }
    private static func ranges(_ texts: String...) -> [CIDR] { texts.compactMap { CIDR($0) } }

    private func route(_ target: String, turn: Int = 0) -> String {
        guard let target = HostPort(target) else { return "no target" }
        do {
            return try self.router.routes(to: target, turn: turn).map { route in
                switch route {
                case .dial(let target): "dial \(target)"
                case .client(let name, let target): "\(name) \(target)"
                case .resolve(let name): "resolve \(name)"
                }
            }.joined(separator: ", ")
        } catch {
            switch error {
            case .forbidden: return "403"
            case .ambiguous: return "409"
            case .unavailable: return "503"
            }
        }
    }

    private mutating func edit(_ name: String, _ change: (inout Node) -> Void) {
        var node = self.router.view?.node(named: name) ?? Node(name: name, created: "9")
        change(&node)
        self.router.view?.nodes.set(name, to: node)
    }

    private mutating func setEndpoints(_ endpoints: (address: String, node: String?, isReady: Bool)...) {
        let slice = EndpointSlice(
            key: "n/hook-1", service: "n/hook",
            ports: [NamedPort(name: "metrics", number: 1), NamedPort(name: "https", number: 8443)],
            endpoints: endpoints.compactMap { entry in
                IPAddress(entry.address).map { .init(address: $0, node: entry.node, isReady: entry.isReady) }
            })
        self.router.view?.slices.set(slice.key, to: slice)
    }

    @Test mutating func onlyTheNameOfAnExternalNameServiceIsResolved() {
        #expect(self.route("policy.example:8443") == "403")
        let service = KubernetesService(key: "n/outside", clusterIPs: [], ports: [], externalName: Host("policy.example"))
        self.router.view?.services.set(service.key, to: service)
        #expect(self.route("policy.example:8443") == "resolve policy.example:8443")
    }

    @Test mutating func terminatingEndpointsServeWhenNoOtherIsReady() throws {
        let draining = EndpointSlice.Endpoint(
            address: try #require(IPAddress("10.244.0.8")), node: "c1", isReady: false, isDraining: true)
        let slice = EndpointSlice(
            key: "n/hook-2", service: "n/hook", ports: [NamedPort(name: "https", number: 8443)], endpoints: [draining])
        self.router.view?.slices.set(slice.key, to: slice)
        #expect(self.route("10.96.0.5:443") == "dial 10.244.0.8:8443")
        self.setEndpoints(("10.244.0.9", "c1", true))
        #expect(self.route("10.96.0.5:443") == "dial 10.244.0.9:8443")
    }

    @Test(arguments: [
        ("c1:10250", "dial 10.0.0.11:10250"), ("10.0.0.20:10250", "dial 10.0.0.20:10250"),
        ("10.244.1.7:80", "dial 10.244.1.7:80"),
        ("w1:10250", "w1 w1:10250"), ("W2:10250", "w2 w2:10250"), ("host-1:10250", "w1 w1:10250"),
        ("198.51.100.1:10250", "w1 w1:10250"), ("w2:9100", "w2 192.168.1.10:9100"), ("10.244.4.7:80", "w2 10.244.4.7:80"),
        ("[::ffff:10.244.4.7]:80", "w2 10.244.4.7:80"), ("192.168.1.10:10250", "409"), ("10.9.9.9:80", "403"),
        ("nobody:80", "403"),
        ("10.96.0.5:80", "403"), ("10.96.0.5:443", "503"),
    ])
    func eachKindOfTarget(target: String, expected: String) { #expect(self.route(target) == expected) }

    @Test func aSharedAddressNamesBothNodesAndTheFlag() throws {
        let target = try #require(HostPort("192.168.1.10:10250"))
        let reason = #expect(throws: AddressRouter.Failure.self) { try self.router.routes(to: target) }?.reason ?? ""
        #expect(reason.contains("w1 and w2") && reason.contains("--kubelet-preferred-address-types=Hostname"))
    }

    @Test mutating func aClusterIPLeadsToReadyEndpointsByTheirNodesInTurn() {
        // The first runs in the host's network, at the address that both workers have.
        self.setEndpoints(("192.168.1.10", "w2", true), ("10.244.3.9", "w1", false), ("10.244.0.9", "c1", true))
        #expect(self.route("10.96.0.5:443") == "w2 192.168.1.10:8443, dial 10.244.0.9:8443")
        #expect(self.route("10.96.0.5:443", turn: 1) == "dial 10.244.0.9:8443, w2 192.168.1.10:8443")
        self.router.claims.set(nil, of: "w2", at: "c1")
        #expect(self.route("10.96.0.5:443") == "dial 10.244.0.9:8443")
    }

    @Test mutating func podsOfACNIWithItsOwnPoolsAreFoundByTheirEndpoints() {
        self.setEndpoints(("172.16.0.1", "w1", false), ("172.16.0.2", "c1", true))
        #expect(self.route("172.16.0.1:80") == "w1 172.16.0.1:80" && self.route("172.16.0.2:80") == "dial 172.16.0.2:80")
    }

    @Test mutating func anOfflineNodeIsNeverDialled() {
        self.router.claims.set(RouteClaims(isNode: true), of: "w1", at: "c2")
        self.router.claims.set(nil, of: "w1", at: "c1")
        #expect(self.route("w1:10250") == "w1 w1:10250")
        self.router.claims.set(nil, of: "w1", at: "c2")
        #expect(
            ["w1:10250", "w1:9100", "198.51.100.1:10250", "10.244.3.1:80"].map { self.route($0) } == ["503", "503", "503", "503"])
    }

    @Test mutating func nothingIsRoutedByHalfAView() {
        self.router.view?.slices = ObjectStore()
        #expect(self.route("c1:10250") == "503")
    }

    @Test mutating func aControlPlaneNodeIsNeverTunnelled() {
        self.router.tunnelled.insert("c1")
        self.router.claims.set(RouteClaims(isNode: true, destinations: ["c1", "10.0.0.0/8"]), of: "c1", at: "c1")
        #expect(self.route("c1:10250") == "dial 10.0.0.11:10250" && self.route("10.0.0.11:22") == "dial 10.0.0.11:22")
    }

    @Test(arguments: ["w1", "w2"]) mutating func aWorkerDrawsNoTrafficByEditingItsNode(thief: String) {
        let victim = thief == "w1" ? (name: "w2", pod: "10.244.4.7") : (name: "w1", pod: "10.244.3.7")
        self.router.direct = Self.ranges("10.50.0.0/16")
        self.router.claims.set(RouteClaims(destinations: ["10.60.0.0/16", "printer"]), of: "gateway", at: "c1")
        self.setEndpoints(("10.70.0.1", nil, true), ("172.16.0.2", "c1", false), ("172.16.0.3", victim.name, false))
        let targets = [
            "c1", "lan", victim.name, "10.0.0.11", "10.0.0.20", "10.244.0.7", victim.pod, "10.96.0.5", "10.50.0.1", "10.60.0.1",
            "printer", "172.16.0.2", "172.16.0.3", "192.168.1.10",
        ]
        self.edit(thief) { $0.addresses = (targets + ["10.70.0.1"]).compactMap { Host($0) } }
        for target in targets {
            for port in [443, 10_250] { #expect(!self.route("\(target):\(port)").contains("\(thief) "), "\(target)") }
        }
        #expect(self.route("\(victim.name):10250") == "\(victim.name) \(victim.name):10250")
    }

    @Test mutating func aNewNodeDrawsNoTrafficByItsPodCIDR() {
        self.router.tunnelled.insert("w3")
        self.router.claims.set(RouteClaims(isNode: true), of: "w3", at: "c1")
        self.edit("w3") { $0.podCIDRs = Self.ranges("0.0.0.0/0", "10.244.3.0/28") }
        self.setEndpoints(("172.16.0.3", "w1", true))
        #expect(self.route("10.0.0.11:10250") == "dial 10.0.0.11:10250" && self.route("10.244.0.7:80") == "dial 10.244.0.7:80")
        #expect(self.route("10.244.3.7:80") == "w1 10.244.3.7:80")
        #expect(self.route("198.51.100.1:10250") == "409" && self.route("172.16.0.3:80") == "409")
    }

    @Test(arguments: ["127.0.0.1", "169.254.7.7", "0.0.0.0", "224.0.0.1", "::1", "fe80::1", "::ffff:127.0.0.1"])
    mutating func loopbackAndLinkLocalAreNeverRouted(address: String) {
        self.router.direct = Self.ranges("0.0.0.0/0", "::/0")
        for node in ["lan", "w1"] {
            self.edit(node) { $0.addresses = [Host(address)].compactMap { $0?.unmapped } }
            self.setEndpoints((address, node, true))
            #expect(self.route("\(node):9100") == "403" && ["403", "503"].contains(self.route("10.96.0.5:443")))
            #expect(self.route(address.contains(":") ? "[\(address)]:80" : "\(address):80") == "403")
        }
        #expect(self.route("lan:10250") == "403")
    }

    @Test mutating func withoutKubernetesTheNarrowestClaimWins() {
        self.router = AddressRouter(direct: Self.ranges("10.1.9.0/24"))
        self.router.claims.set(RouteClaims(destinations: ["10.1.0.0/16", "10.2.0.1"]), of: "a", at: "s")
        self.router.claims.set(RouteClaims(destinations: ["10.1.1.5", "db", "10.2.0.1"]), of: "b", at: "s")
        let routes = ["10.1.1.4:1", "10.1.1.5:1", "db:1", "10.1.9.1:1", "10.2.0.1:1"].map { self.route($0) }
        #expect(routes == ["a 10.1.1.4:1", "b 10.1.1.5:1", "b db:1", "dial 10.1.9.1:1", "409"])
        self.router.claims.set(nil, of: "b", at: "s")
        #expect(self.route("10.1.1.5:1") == "a 10.1.1.5:1" && self.route("db:1") == "403")
    }

    @Test func claimsNeedThePolicyAndANodeNeedsABoundCredential() throws {
        var policy = ClientPolicy(pattern: try #require(NamePattern("w*") as NamePattern?))
        (policy.routes, policy.addresses) = (Self.ranges("10.1.0.0/16"), [try NamePattern("*.site")])
        let claims = RouteClaims(
            isNode: true, destinations: ["w1", "db.site", "10.1.2.0/24", "10.1.0.5", "w2", "10.0.0.0/8", "?"])
        let bound = ClaimPolicy([policy]).review(claims, of: "w1", isBoundToName: true)
        #expect(bound.allowed == RouteClaims(isNode: true, destinations: ["w1", "db.site", "10.1.2.0/24", "10.1.0.5"]))
        #expect(bound.refused.map(\.destination) == ["w2", "10.0.0.0/8", "?"])
        #expect(ClaimPolicy([]).review(claims, of: "w1", isBoundToName: false).allowed == RouteClaims(destinations: ["w1"]))
    }
}
