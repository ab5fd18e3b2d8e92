import Addresses
import Settings
import Support
import Testing

@testable import Netlink
@testable import NodeNetwork

@Suite struct InterfaceRolesTests {
    private var machine = Machine()

    private func role(of name: String) -> InterfaceRole { self.machine.plan.roles.role(of: name) }

    @Test(
        arguments: [
            ("cni0", .pods), ("cali0a1b2c3d4e5", .pods), ("lxc_health", .pods), ("antrea-gw0", .pods), ("kube-ipvs0", .pods),
            ("docker0", .containers), ("br-0a1b2c3d4e5f", .containers), ("lxcbr0", .containers), ("virbr0", .containers),
            ("cni-podman0", .containers), ("br-wan", .outside), ("br-0", .outside), ("tun-de", .outside), ("calibre0", .outside),
            ("wg0", .outside), ("eth1", .outside), ("vmbr1", .outside),
        ] as [(String, InterfaceRole)])
    mutating func onlyAKnownNameIsInner(name: String, role: InterfaceRole) {
        self.machine.add("172.30.0.1", on: name)
        #expect(self.role(of: name) == role)
    }

    @Test func anInterfaceThatComesLaterIsOutsideUnlessItIsACNIs() {
        #expect(["ppp0", "br-0a1b2c3d4e5f", "cali0a1b2c3d4e5"].map(self.role) == [.outside, .outside, .pods])
    }

    @Test mutating func aRouterMakesABridgeOutsideButNotACNIsGateway() {
        for name in ["docker0", "ovn0", "eth1"] {
            self.machine.add("172.30.0.1", on: name)
            self.machine.route("0.0.0.0/0", via: "172.30.0.2", on: name)
        }
        self.machine.input.learned.inheritedLANs = ["eth1"]
        #expect(["docker0", "ovn0", "eth1"].map(self.role) == [.outside, .pods, .outside])
    }

    @Test mutating func theMostSpecificEntryOfTheOperatorWins() {
        self.machine.add("172.17.0.1", on: "docker0")
        self.machine.give(.lan, to: "eth*", "eth11")
        self.machine.give(.outside, to: "eth1*", "docker0")
        #expect(["eth0", "eth1", "eth11", "eth12", "docker0"].map(self.role) == [.outside, .outside, .lan, .outside, .outside])
        #expect(self.role(of: "eth2") == .lan, "only eth0 has the default route, which no wildcard opens")
    }

    @Test(
        arguments: [
            ("flannel.1", .outside, .pods), ("cni0", .lan, .pods), ("eth0", .pods, .outside), ("eth0", .lan, .lan),
            ("tunl0", .outside, .outside), ("tun-de", .lan, .lan),
        ] as [(String, InterfaceRole, InterfaceRole)])
    mutating func aRoleThatWouldOpenTheClusterIsIgnoredAndNamed(name: String, stated: InterfaceRole, role: InterfaceRole) {
        if name != "eth0" { self.machine.add("172.30.0.1", on: name) }
        self.machine.give(stated, to: name)
        #expect(self.role(of: name) == role)
        #expect(self.machine.state.ipv4.reportedRoutes().contains { $0.problem?.kind == .interfaceRole } == (stated != role))
    }

    @Test func aWildcardClosesALineButLeavesCalicosTunnelAlone() {
        var controller = Machine.controller()
        controller.add("10.244.0.0", length: 32, on: "tunl0")
        controller.give(.outside, to: "eth*", "tun*")
        #expect(controller.plan.roles.entries.map(\.role) == [.outside, .pods])
        #expect(controller.plan.roles.entries.map(\.ownNetwork) == [.nobody, .nobody])
    }

    @Test mutating func aContainerBridgeWithARouterIsClosedButInDoubt() {
        self.machine.add("172.17.0.1", on: "docker0")
        self.machine.route("0.0.0.0/0", via: "172.17.0.2", on: "docker0")
        #expect(self.machine.plan.roles.entries.map(\.likelyRole) == [.containers, nil])
    }

    @Test func aControllersOwnNetworkIsPrivateAndNotOnItsPublicLine() {
        var rented = Machine.controller(at: "203.0.113.11", gateway: "203.0.113.1")
        rented.networks.addresses.insert(.init(ip("192.168.130.11"), subnet: cidr("192.168.128.0/17"), interface: 2))
        rented.add("10.0.0.11", length: 32, on: "eth1")
        rented.add("100.101.0.11", length: 32, on: "tailscale0")
        #expect(rented.plan.roles.entries.map(\.ownNetwork) == [.nobody, .privateSources, .vpn])
        #expect(Machine.controller(at: "100.64.0.11", gateway: "100.64.0.1").plan.roles.entries.map(\.ownNetwork) == [.nobody])
    }

    @Test mutating func anUnknownCNIShowsByItsRangeAndItsOverlay() {
        self.machine.add("10.244.1.1", on: "pods0")
        self.machine.route("10.50.0.7", on: "eni7")
        self.machine.interfaceNames[77] = "eni7"
        self.machine.addVXLAN("vx0", port: 4_790, source: "198.19.0.1")
        self.machine.addVXLAN("vx1", port: 4_789, source: "192.168.1.10")
        #expect(["pods0", "eni7", "vx0", "vx1"].map(self.role) == [.outside, .outside, .pods, .outside])
        self.machine.input.learned.podCIDRs = [cidr("10.244.1.0/24")]
        self.machine.input.statedPodCIDRs = [cidr("10.50.0.0/24")]
        #expect(["pods0", "eni7"].map(self.role) == [.pods, .pods])
    }

    @Test mutating func calicosPoolMakesNoLANInner() {
        self.machine.add("192.168.7.1", on: "eth1")
        self.machine.add("192.168.200.0", length: 32, on: "vxlan.calico")
        self.machine.input.learned.podCIDRs = [cidr("192.168.7.0/24")]
        self.machine.input.statedPodCIDRs = [cidr("192.168.0.0/16")]
        #expect(self.role(of: "eth1") == .outside)
    }

    /// nftables takes the first rule whose pattern matches.
    @Test mutating func theRulesAgreeWithTheRoles() {
        let names = ["eth0", "eth1", "eth12", "tun-de", "tun-0a1b2c3d4e5", "lxcbr0", "cali1", "calibre0", "docker0", "br-wan"]
        for name in names.dropFirst() { self.machine.add("172.30.0.1", on: name) }
        self.machine.give(.lan, to: "eth*")
        self.machine.give(.outside, to: "eth1", "cali1")
        let roles = self.machine.plan.roles
        for wanted in InterfaceRole.allCases where wanted != .outside {
            let rules = roles.rules(
                where: { $0.role == wanted }, wanted: { [[.inputInterface($0), .accept]] },
                exception: { [[.inputInterface($0), .return]] })
            for name in names + ["new0"] {
                let first = rules.first {
                    if case .inputInterface(let text) = $0[0] { InterfacePattern(text).matches(name) } else { false }
                }
                #expect((first?.last == .accept) == (roles.role(of: name) == wanted), "\(name) as \(wanted)")
            }
        }
    }

    @Test mutating func onlyTheCNIsOverlayLosesItsPort() {
        func ports() -> [Int] { self.machine.plan.overlayTraffic.compactMap(\.ports?.lowerBound) }
        #expect(ports() == [8_472])
        self.machine.addVXLAN("office0", port: 8_472)
        self.machine.addVXLAN("office1", port: 4_789)
        #expect(ports() == [])
        self.machine.addVXLAN("vxlan.calico", port: 4_789)
        #expect(ports() == [4_789])
    }

    private func inherited() -> [String] {
        var input = self.machine.input
        input.learned.inheritedLANs = nil
        return InheritedLANs.select(input, [self.machine.facts()]) { address in
            self.machine.routes.filter { $0.destination.contains(address) }.max { $0.destination.length < $1.destination.length }?
                .interfaces.first
        }
    }

    @Test mutating func anUpgradeKeepsWhatWasOpenAndOpensNothingElse() {
        self.machine.add("192.168.7.1", on: "eth1")
        self.machine.add("10.8.0.2", on: "wg0")
        self.machine.add("172.17.0.1", on: "docker0")
        #expect(self.inherited() == ["eth1", "wg0"])
        self.machine.dial("10.8.0.1:17000")
        #expect(self.inherited() == ["eth1"])
    }

    @Test mutating func theLineOfADialledWorkerIsNotInherited() {
        self.machine.add("192.168.7.1", on: "eth1")
        self.machine.add("192.0.2.7", length: 32, on: "ppp0")
        self.machine.route("198.51.100.0/24", on: "ppp0")
        self.machine.input.links = .init(callers: [ip("198.51.100.11")], hasOtherWay: true)
        #expect(self.inherited() == ["eth1"])
        self.machine.input.links.callers = [ip("192.168.7.2")]
        #expect(self.inherited().contains("eth1"), "a reverse proxy stands in that LAN")
    }

    @Test mutating func theAdviceForUnencryptedPacketsDoesNotOfferOutsideAsARemedy() {
        self.machine.add("10.20.0.10", on: "eth1")
        var refusals = OutsideRefusals()
        refusals.recent.update([.init(source: ip("10.20.0.66"), interface: 3, kind: .bypassed): 4], now: Instant(nanoseconds: 0))
        #expect(refusals.routes(self.machine.plan).first?.row.reason?.hasSuffix("but encrypts nothing") == true)
    }

    @Test mutating func aRefusalNamesTheKeyUntilThatIsSet() {
        self.machine.add("10.20.0.10", on: "eth1")
        var refusals = OutsideRefusals()
        let key = OutsideRefusals.Key(source: ip("10.20.0.66"), interface: 3, kind: .routed)
        refusals.recent.update([key: 4], now: Instant(nanoseconds: 0))
        let rows = refusals.routes(self.machine.plan).map(\.row)
        #expect(rows.map(\.destination) == ["from eth1"])
        #expect(rows.first?.reason?.firstMatch(of: /4 packets that 10.20.0.66 .* interfaces: \{lan: \[eth1\]\}/) != nil)
        self.machine.give(.lan, to: "eth1")
        #expect(refusals.routes(self.machine.plan) == [])
        refusals.recent.update([.init(source: ip("192.0.2.66"), interface: 2, kind: .routed): 1], now: Instant(nanoseconds: 0))
        #expect(
            refusals.routes(self.machine.plan).map(\.problem?.kind) == [.refusedStrangers], "a stranger on the line is no finding"
        )
    }
}
