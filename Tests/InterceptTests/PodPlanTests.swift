import Addresses
import Intercept
import Netlink
import Settings
import Testing
import TunnelWire

@Suite struct PodPlanTests {
    private static let routes = [
        PodRoute(destination: "10.244.0.0/24", node: "c1", isTunnelled: false),
        PodRoute(destination: "10.0.0.11:10250", node: "c1", isTunnelled: false),
        PodRoute(destination: "10.244.1.0/24", node: "c2", site: "office", isTunnelled: false),
        PodRoute(destination: "10.244.2.0/24", node: "w1", isTunnelled: true),
        PodRoute(destination: "10.244.3.0/24", node: "w2", site: "office", isTunnelled: true),
        PodRoute(destination: "10.244.4.0/24", node: "w3", site: "office", isTunnelled: true),
        PodRoute(destination: "fd00:4::/64", node: "w3", site: "office", isTunnelled: true),
    ]

    private func plan(_ node: String, _ tables: [[PodRoute]] = [Self.routes], links: [String] = []) -> PodPlan {
        PodPlan(
            node: node, tables: tables.map { Dictionary(uniqueKeysWithValues: $0.map { ($0.destination, $0) }) },
            links: links.compactMap { HostPort($0) })
    }

    /// The Nodes of the intercepted podCIDRs.
    private func nodes(_ plan: PodPlan) -> [String] { plan.ranges.compactMap { plan.map.ranges[$0]?.node } }

    @Test(arguments: [
        ("c1", ["w1", "w2", "w3"]), ("c2", ["w1"]), ("w1", ["c1", "c2", "w2", "w3"]), ("w2", ["c1", "w1"]), ("unknown", []),
    ])
    func aNodeInterceptsTheOtherSideInTheFamiliesThatItHas(node: String, expected: [String]) {
        #expect(self.nodes(self.plan(node)) == expected)
        #expect(self.plan(node).kubelets.map(\.description) == (expected.contains("c1") ? ["10.0.0.11:10250"] : []))
    }

    private func plan(onHostWith address: String, in subnet: String, gateway: String? = nil) throws -> PodPlan {
        let networks = MachineNetworks(
            addresses: [.init(try #require(IPAddress(address)), subnet: try #require(CIDR(subnet)))],
            gateways: Set(gateway.flatMap { IPAddress($0) }.map { [$0] } ?? []))
        return PodPlan(
            node: "w2", tables: [Dictionary(uniqueKeysWithValues: Self.routes.map { ($0.destination, $0) })], networks: networks)
    }

    @Test(arguments: [
        ("10.244.0.200", "10.244.0.0/24", ["10.244.2.0/24"]),
        ("10.244.0.200", "10.244.0.192/26", ["10.244.0.0/25", "10.244.0.128/26", "10.244.2.0/24"]),
        ("10.1.2.3", "10.0.0.0/8", []),
    ])
    func theHostsNetworksAreNeverIntercepted(address: String, subnet: String, expected: [String]) throws {
        let plan = try self.plan(onHostWith: address, in: subnet)
        #expect(plan.ranges.map(\.description) == expected)
        #expect(plan.isShadowed(try #require(IPAddress("10.244.0.201"))))
    }

    @Test func aGatewayOutsideTheSubnetLeavesAGap() throws {
        let plan = try self.plan(onHostWith: "192.0.2.7", in: "192.0.2.7/32", gateway: "10.244.0.9")
        let gateway = try #require(IPAddress("10.244.0.9"))
        #expect(plan.gaps(in: try #require(CIDR("10.244.0.0/24"))) == [CIDR(gateway)])
        #expect(plan.ranges.count == 9 && !plan.ranges.contains { $0.contains(gateway) })
    }

    @Test func aKubeletAtTheHostsOwnAddressIsNotIntercepted() throws {
        #expect(try self.plan(onHostWith: "10.0.0.11", in: "10.0.0.0/24").kubelets.isEmpty)
        #expect(try self.plan(onHostWith: "10.0.0.12", in: "10.0.0.0/24").kubelets.count == 1)
    }

    @Test func aLinkOfTheTunnelIsNeverIntercepted() {
        let plan = self.plan("w2", links: ["10.244.0.7:17000", "10.0.0.11:10250"])
        #expect(self.nodes(plan) == ["w1"] && plan.kubelets.isEmpty)
    }

    @Test(arguments: [
        ("10.244.4.9:5", "10.244.4.9:5"), ("192.168.1.10:5", "10.244.4.1:5"), ("10.244.3.9:5", "10.244.4.1:5"),
        ("[fd00:4::9]:5", "[fd00:4::9]:5"), ("[2001:db8::1]:5", "[fd00:4::1]:5"),
    ])
    func onlyTheNodesOwnPodsKeepTheirAddress(caller: String, expected: String) {
        #expect(HostPort(caller).flatMap(self.plan("w3").source)?.description == expected)
    }

    @Test func anOutdatedServerNeitherHidesANodeNorTakesThisNodesPods() {
        let outdated = [
            PodRoute(destination: "10.244.2.0/24", node: "deleted", isTunnelled: true),
            PodRoute(destination: "10.244.0.0/24", node: "c1", isTunnelled: false),
        ]
        for tables in [[outdated, Self.routes], [Self.routes, outdated]] {
            #expect(self.nodes(self.plan("w1", tables)) == ["c1", "c2", "w2", "w3"])
        }
    }
}
