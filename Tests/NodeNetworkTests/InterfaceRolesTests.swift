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
        self.machine.containerBridges = ["eth1"]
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
    }

    @Test mutating func aContainerBridgeWithARouterIsClosedButInDoubt() {
        self.machine.add("172.17.0.1", on: "docker0")
        self.machine.route("0.0.0.0/0", via: "172.17.0.2", on: "docker0")
        #expect(self.machine.plan.roles.entries.map(\.likelyRole) == [.containers, nil])
    }

    @Test mutating func aBridgeOfAnyNameIsForContainersIfItHasNothingElse() {
        for name in ["hassio", "vmbr1"] { self.machine.add("172.30.0.1", on: name) }
        self.machine.containerBridges = ["hassio"]
        #expect(["hassio", "vmbr1"].map(self.role) == [.containers, .outside])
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
