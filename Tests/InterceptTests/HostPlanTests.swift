import Addresses
import Netlink
import Settings
import Testing

@testable import NodeNetwork

/// How a plan fits in with what the machine has.
@Suite struct HostPlanTests {
    private static let publicHost = IPAddress(ipv4: 0xCB00_710B)
    private static let privateHost = IPAddress(ipv4: 0x0A00_000B)

    private func plan(addresses: [String: Int] = [:]) throws -> NodePlan {
        var assignment = NodeAssignment(
            address: IPAddress(ipv4: 0xC613_0001), ranges: [NodeNetworkSettings.defaultCIDR],
            hosts: [Self.privateHost, Self.publicHost])
        assignment.usedRanges = [try #require(CIDR("198.19.0.0/24"))]
        assignment.isDualStack = true
        var host = HostNetworks()
        for (text, length) in addresses {
            let address = try #require(IPAddress(text))
            host.addresses.insert(.init(address, subnet: CIDR(around: address, length: length)))
        }
        return NodePlan(assignment, side: .worker(linkPorts: []), intercept: InterceptSettings(), host: host)
    }

    @Test(arguments: [true, false], [true, false])
    func onlyAMachineThatIsOnlineWithoutADefaultRouteGetsOne(isOnline: Bool, hasOwn: Bool) throws {
        var ipv4 = try self.plan()
        ipv4.isOnline = isOnline
        ipv4.hasOwnDefaultRoute = hasOwn
        for plan in [ipv4, try #require(ipv4.ipv6)] {
            let tables = plan.routes(through: 9).filter { $0.destination.length == 0 }.map(\.table)
            let priorities = Set(plan.routingRules.first.filter { $0.table == 17_003 }.map(\.priority))
            #expect(tables == (isOnline && !hasOwn ? [17_003] : []))
            #expect(priorities == (isOnline && !hasOwn ? [.max] : []))
        }
    }

    @Test func aMissingRouteTakesNoHostAwayThatItWouldLeadTo() throws {
        var plan = try self.plan()
        plan.hasOwnDefaultRoute = false
        #expect(plan.tunnelledHosts == [Self.privateHost])
        plan.isOnline = false
        #expect(plan.tunnelledHosts.isEmpty)
    }

    @Test(
        arguments: [(2, 0xFF, true), (0, 0x3F00, true), (2, .max, false), (0x200, 0xF00, false), (0, 0, false)]
            as [(UInt32, UInt32, Bool)])
    func linksAreNotMarkedIfThatChangesTheirRoute(mark: UInt32, mask: UInt32, isRival: Bool) throws {
        var plan = try self.plan()
        plan.hasOwnDefaultRoute = false
        let other = RoutingRule(priority: 500, action: .lookUp(table: 2), mark: mark, mask: mask, isProtected: false)
        #expect(LinkMark.rival(InterceptSettings(), among: plan.routingRules.first + [other]) == (isRival ? other : nil))
    }

    @Test(arguments: [("198.19.201.0/24", true), ("198.19.0.0/17", false)])
    func aRouteIntoTheRangeStaysUnlessItWouldTakeNodes(text: String, stays: Bool) throws {
        let network = try #require(CIDR(text))
        var plan = try self.plan()
        plan.routedNetworks = [network]
        #expect(plan.ranges.contains(where: network.overlaps) != stays)
        #expect(plan.rows().filter { $0.reason != nil }.map(\.state) == [.ok])
    }

    @Test func onlyACNIsInterfacesLeadToPods() {
        let pods = [
            "cni0", "flannel-v6.1", "cali0a1b2c3d4e5", "cilium_host", "lxc0a1b2c3d4e5f", "kube-bridge", "tun-0a1b2c3d4e5",
        ]
        let others = [
            "docker0", "cni-podman0", "lxcbr0", "tun-office", "tun-de", "lxc0", "calibre0", "tun0", "veth0a1b2c3", "eth1", "wg0",
            "",
        ]
        #expect((pods + others).filter(PodInterfaces.includes) == pods)
    }

    @Test(arguments: [
        ("192.168.1.1", 24, "pods0", true), ("192.168.1.1", 32, "tunl0", true), ("192.168.1.10", 24, "eth1", false),
        ("192.168.1.1", 16, "eth1", false), ("192.168.1.1", 24, "vxlan.calico", false),
    ])
    func aPodCIDRCountsOnlyIfTheCNIUsesIt(address: String, length: Int, interface: String, counts: Bool) throws {
        var plan = try self.plan(addresses: [address: length])
        plan.podRanges = OwnPodRanges(podCIDRs: [try #require(CIDR("192.168.1.0/24"))])
        plan.interfaceNames = [2: interface]
        #expect(plan.knownPodRanges.isEmpty != counts)
    }
}
