import Addresses
import Settings
import Testing

@testable import Netlink
@testable import NodeNetwork

@Suite struct MachineFactsTests {
    private var machine = Machine()

    @Test mutating func theLastAnswersStayWhileTheUplinkIsDown() {
        self.machine.route("10.0.0.0/24", via: "192.168.1.2")
        let online = self.machine.facts()
        self.machine.routes = []
        self.machine.connectivity = .neverOnline
        let offline = self.machine.facts().remembering(online)
        #expect(offline.routes == online.routes && offline.routerInterfaces == ["eth0"] && offline.connectivity == .offline)
        #expect(self.machine.facts().remembering(offline) == offline)
        #expect(self.machine.facts().remembering(self.machine.facts()).connectivity == .neverOnline)
        self.machine.connectivity = .online
        #expect(self.machine.facts().remembering(offline).routes == [])
    }

    @Test(
        arguments: [
            ("20.1.2.0/24", "192.168.1.1", false), ("10.244.1.7/32", nil, false), ("fe80::/64", nil, false),
            ("0.0.0.0/0", nil, true),
            ("10.0.0.0/8", nil, true), ("198.19.7.0/24", nil, true), ("203.0.113.11/32", nil, true),
            ("20.1.2.0/24", "192.168.1.2", true),
        ] as [(String, String?, Bool)])
    func onlyARouteThatMattersIsFollowedByASurvey(destination: String, gateway: String?, matters: Bool) {
        let route = Route(
            destination: cidr(destination), table: Route.mainTable, interface: 2, gateways: gateway.map { [ip($0)] } ?? [])
        let watchlist = Watchlist(self.machine.input)
        #expect(watchlist.needsSurvey(after: .route(route, isAdded: true), facts: [self.machine.facts()], device: 9) == matters)
    }

    @Test(arguments: [
        ("fe80::1", true, false), ("192.168.1.10", true, false), ("192.168.1.10", false, true), ("10.1.1.1", true, true),
    ])
    func aRenewedOrLinkLocalAddressIsNot(text: String, isAdded: Bool, matters: Bool) {
        let event = RoutingEvent.address(
            .init(ip(text), subnet: CIDR(around: ip(text), length: 24), interface: 2), isAdded: isAdded)
        #expect(Watchlist(self.machine.input).needsSurvey(after: event, facts: [self.machine.facts()], device: 9) == matters)
    }

    @Test func aRangeSetAgreesWithComparingEveryRange() {
        let ranges = ["10.0.0.0/24", "10.0.0.128/25", "10.0.2.7", "10.0.2.9", "192.168.0.0/16", "fd00::/64", "::/1"].map(cidr)
        let set = RangeSet(ranges)
        for probe in ranges
            + ["0.0.0.0/0", "10.0.0.0/8", "10.0.1.0/24", "10.0.2.8", "10.0.0.5", "255.0.0.1", "fc00::/7", "fe80::1"].map(cidr)
        {
            #expect(set.overlaps(probe) == ranges.contains(where: probe.overlaps), "\(probe)")
        }
        #expect(set.intersection(cidr("10.0.0.0/8")) == ["10.0.0.0/24", "10.0.2.7", "10.0.2.9"].map(cidr))
        #expect(set.intersection(cidr("192.168.1.0/24")) == [cidr("192.168.1.0/24")])
    }

    @Test(arguments: [
        (["198.19.0.2/32"], true), (["10.0.0.11/32"], true), (["198.19.0.2/32", "0.0.0.0/0"], false), (["10.0.0.0/24"], false),
    ])
    func anOverlaysTableHasNodesAndNoDefaultRoute(destinations: [String], isOverlay: Bool) {
        let nodes = RangeSet([NodeNetworkSettings.defaultCIDR, cidr("10.0.0.11")])
        #expect(MachineSurvey.isOverlay(destinations.map(cidr), among: nodes) == isOverlay)
    }

    @Test func anOverlaysNextHopIsNoGateway() {
        var route = Route(destination: cidr("192.168.7.0/26"), table: 0, interface: 5, gateways: [ip("10.0.0.11")])
        #expect(MachineNetworks.gateways(of: route, device: 9) == route.gateways)
        #expect(MachineNetworks.gateways(of: route, device: 5).isEmpty)
        route.isOnLink = true
        #expect(MachineNetworks.gateways(of: route, device: 9).isEmpty)
        route.destination = AddressFamily.ipv4.everything
        #expect(MachineNetworks.gateways(of: route, device: 9) == route.gateways)
    }

    @Test func onlyACNIsInterfacesLeadToPods() {
        let pods = [
            "cni0", "flannel-v6.1", "cali0a1b2c3d4e5", "cilium_host", "lxc0a1b2c3d4e5f", "kube-bridge", "tun-0a1b2c3d4e5",
        ]
        let others = [
            "docker0", "cni-podman0", "lxcbr0", "tun-office", "tun-de", "lxc0", "calibre0", "tun0", "veth0a1b2c3", "eth1", "wg0",
            "",
        ]
        #expect((pods + others).filter(KnownInterface.leadsToPods) == pods)
    }
}
