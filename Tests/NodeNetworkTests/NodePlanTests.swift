import Addresses
import Foundation
import Settings
import Support
import Testing
import TunnelWire

@testable import Netlink
@testable import NodeNetwork

/// How a plan fits in with what the machine has.
@Suite struct NodePlanTests {
    private var machine = Machine()

    @Test(arguments: [("198.18.0.5", "198.19.0.0/24"), ("198.19.77.7", "198.19.0.0/24"), ("203.0.113.11", "198.19.0.0/16")])
    mutating func behindFakeIPsOnlyTheUsedRangeIsRouted(link: String, routed: String) {
        self.machine.assignment.usedRanges = [cidr("198.19.0.0/24")]
        self.machine.dial("\(link):17000")
        #expect(self.machine.plan.ranges == [cidr(routed)])
        #expect(self.machine.plan.otherNodes.contains(ip("198.19.255.254")) == routed.hasSuffix("/24"))
    }

    @Test func anOrdinaryNodesDeviceHasAnAddressOnlyBesideCilium() {
        var machine = Machine.ordinaryNode
        machine.add("10.244.1.1", on: "flannel.1")
        #expect(machine.plan.deviceAddress == nil)
        machine.add("10.244.2.1", on: "cilium_host")
        #expect(machine.plan.deviceAddress == ip("10.0.0.21"))
    }

    @Test(arguments: [([], 90), ([5_270], 90), ([88, 89], 84), ([7, 8], 3), ([11], 5), ([2, 50], 46)] as [([UInt32], UInt32)])
    mutating func theRulesMoveAheadOfAVPN(vpn: [UInt32], first: UInt32) {
        let cilium = RoutingRule(priority: 9, action: .lookUp(table: 2_004), mark: 0x200, mask: 0xF00)
        let others = vpn.map { RoutingRule(priority: $0, action: .lookUp(table: 51_820), isProtected: false) } + [cilium]
        self.machine.priorities = RulePriorities(among: others + self.machine.state.ipv4.routing.rules, table: 17_000)
        #expect(self.machine.priorities.interception == first)
        #expect(RulePriorities(among: others + self.machine.state.ipv4.routing.rules, table: 17_000) == self.machine.priorities)
    }

    @Test(arguments: [MachineFacts.Connectivity.online, .offline, .neverOnline], [MachineFacts.DefaultRoute.present, .missing])
    mutating func onlyAMachineThatIsOnlineWithoutADefaultRouteGetsOne(
        connectivity: MachineFacts.Connectivity, defaultRoute: MachineFacts.DefaultRoute
    ) throws {
        self.machine.assignment.isDualStack = true
        self.machine.connectivity = connectivity
        self.machine.defaultRoute = defaultRoute
        let getsOne = connectivity == .online && defaultRoute == .missing
        for routing in [self.machine.state.ipv4.routing, try #require(self.machine.state.ipv6).routing] {
            #expect(routing.routes.filter { $0.destination.length == 0 }.map(\.table) == (getsOne ? [17_003] : []))
            #expect(Set(routing.rules.filter { $0.table == 17_003 }.map(\.priority)) == (getsOne ? [.max] : []))
        }
    }

    @Test(
        arguments: [(2, 0xFF, true), (0, 0x3F00, true), (2, .max, false), (0x200, 0xF00, false), (0, 0, false)]
            as [(UInt32, UInt32, Bool)])
    mutating func linksAreNotMarkedIfThatChangesTheirRoute(mark: UInt32, mask: UInt32, isRival: Bool) {
        self.machine.defaultRoute = .missing
        let other = RoutingRule(priority: 500, action: .lookUp(table: 2), mark: mark, mask: mask, isProtected: false)
        #expect(
            LinkMark.rival(InterceptSettings(), among: self.machine.state.ipv4.routing.rules + [other]) == (isRival ? other : nil)
        )
    }

    @Test(arguments: [("198.19.201.0/24", true), ("198.19.0.0/17", false)])
    mutating func aRouteIntoTheRangeStaysUnlessItWouldTakeNodes(network: String, stays: Bool) {
        self.machine.assignment.usedRanges = [cidr("198.19.0.0/24")]
        self.machine.route(network, via: "192.168.1.2")
        #expect(self.machine.plan.ranges.contains(where: cidr(network).overlaps) != stays)
        #expect(self.machine.state.ipv4.reportedRoutes().map(\.row).filter { $0.reason != nil }.map(\.state) == [.ok])
    }

    @Test func aNetworkOfTheMachineInsideTheRangeKeepsItsRoute() {
        var machine = Machine.controller()
        machine.assignment.address = ip("198.19.0.1")
        machine.add("198.19.128.1", length: 17, on: "eth1")
        #expect(machine.plan.problem == nil)
        #expect(Set(machine.destinations(in: Route.mainTable)) == ["198.19.0.0/17"])
        #expect(
            machine.state.ipv4.reportedRoutes().map(\.row).filter { $0.state == .refused }.map(\.destination) == [
                "198.19.128.0/17"
            ])
        machine.assignment.address = ip("198.19.128.2")
        #expect(machine.plan.problem?.contains("overlaps this machine's network 198.19.128.0/17") == true)
    }

    @Test func aServerFallsBackToTheFirstControllerOnItsSubnet() {
        var machine = Machine.controller()
        let fallbacks = ["172.16.0.1", "10.0.0.11", "10.0.0.12"].map(ip)
        machine.assignment.kind = .controller(.init(internalIP: ip("10.0.0.11"), fallbacks: fallbacks))
        let routes = machine.state.ipv4.routing.routes.filter { $0.table == Route.mainTable }
        #expect(routes.map(\.gateways) == [[], [ip("10.0.0.12")]])
        #expect(routes.allSatisfy { $0.source == ip("10.0.0.11") } && routes[0].metric < routes[1].metric)
        machine.assignment.kind = .controller(.init(internalIP: ip("10.0.0.11"), fallbacks: [ip("172.16.0.1")]))
        #expect(machine.destinations(in: Route.mainTable).count == 1)
        #expect(
            machine.state.ipv4.reportedRoutes().map(\.row)[0].reason?.contains("no other controller is on this machine's subnet")
                == true)
    }

    @Test(arguments: [
        ("192.168.7.1", 24, "pods0", true), ("192.168.7.1", 32, "tunl0", true), ("192.168.7.10", 24, "eth1", false),
        ("192.168.7.1", 16, "eth1", false), ("192.168.7.1", 24, "vxlan.calico", false),
    ])
    mutating func aPodCIDRCountsOnlyIfTheCNIUsesIt(address: String, length: Int, interface: String, counts: Bool) {
        self.machine.add(address, length: length, on: interface)
        self.machine.input.learned.podCIDRs = [cidr("192.168.7.0/24")]
        #expect(self.machine.input.podRanges.known(on: self.machine.facts()).isEmpty != counts)
    }

    @Test func refusalsAreCountedAcrossANewTableAndHaveBoundedSeries() {
        var refused = RefusedPorts()
        let port = TransportPort(transport: .tcp, number: 9_100)
        for count in [3, 5, 1] { refused.update([port: count]) }
        #expect(refused.takeUncounted() == [port: 6])
        for number in 1...100 { refused.update([.init(transport: .tcp, number: number): 1]) }
        let counts = refused.takeUncounted()
        #expect(counts.count == RefusedPorts.seriesLimit + 1)
        #expect(counts.values.reduce(0, +) == 100)
    }

    @Test func theGuardsDropsOutlastANewTableForTenMinutes() {
        var drops = GuardDrops()
        let start = Instant(nanoseconds: 0)
        let hidden = GuardDrops.Key(destination: ip("10.0.0.11"), kind: .other)
        let unknown = GuardDrops.Key(destination: ip("203.0.113.7"), kind: .overlay)
        drops.update([hidden: 5], now: start)
        drops.restart(from: [unknown: 2])
        drops.update([unknown: 3], now: start + .seconds(300))
        let reasons = drops.routes(self.machine.state).map(\.row).compactMap(\.reason)
        #expect(reasons.count == 2)
        #expect(reasons[0].hasPrefix("dropped 5 packets") && reasons[0].contains("ip rule"))
        #expect(reasons[1].hasPrefix("dropped 1 packet ") && reasons[1].contains("InternalIP"))
        #expect(drops.takeUncounted() == 8)
        drops.update([unknown: 3], now: start + .seconds(601))
        #expect(drops.routes(self.machine.state).map(\.row).map(\.destination) == ["203.0.113.7"])
    }

    @Test func theStoredFormatOpens() throws {
        let file = NodeAssignmentFile(directory: NSTemporaryDirectory() + UUID().uuidString)
        let directory = (file.path as NSString).deletingLastPathComponent
        try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(atPath: directory) }
        var assignment = self.machine.assignment
        assignment.controllers = [ip("10.0.0.11")]
        assignment.announced = [ip("203.0.113.11"): ip("10.0.0.11")]
        assignment.kind = .worker(portsByNode: [ip("10.0.0.11"): [PortRange(22...22), PortRange(5_000...5_010)]])
        var worker = NodeAssignmentFile.Contents(assignment: assignment)
        worker.learned.provenDefaultRoute = DefaultRouteEntry(
            table: 254, length: 0, interfaces: ["eth0"], gateways: [ip("192.168.1.1")])
        worker.learned.callers = [ip("10.0.0.11"), ip("fd00::11")]
        worker.learned.podCIDRs = [cidr("10.244.1.0/24"), cidr("fd00:244:1::/64")]
        worker.learned.hasLinkedByVPN = true
        worker.learned.ways = .init(reached: [ip("10.0.0.11"), ip("fd00::11")], ambiguous: [ip("192.168.1.11")])
        worker.learned.neighbours = [ip("10.0.0.11")]
        worker.assignment.programs = [ip("10.0.0.11"): ProgramPorts(tcp: [22...22], udp: [1...65_535])]
        worker.assignment.programsBehindRouters = [ip("203.0.113.11"): ProgramPorts(tcp: [443...443])]
        worker.assignment.serviceRanges = [cidr("10.96.0.0/24"), cidr("fd00:96::/120")]
        worker.assignment.clusterIPs = [ip("10.96.0.10"), ip("fd00:96::a")]
        var controller = NodeAssignmentFile.Contents(assignment: Machine.controller().assignment)
        controller.assignment.kind = .controller(.init(aliases: [ip("203.0.113.11")], peerAliases: [ip("203.0.113.12")]))
        controller.learned.neighbours = [ip("10.0.0.12")]
        controller.learned.programs = ProgramPorts(tcp: [22...22, 80...81])
        let ordinary = NodeAssignmentFile.Contents(assignment: Machine.ordinaryNode.assignment)
        for (contents, role) in [(worker, Role.client), (controller, .server), (ordinary, .client)] {
            try file.save(contents)
            #expect(file.load(as: role) == contents)
        }
        let text = #"{"version":1,"address":"198.19.0.1","ranges":["198.19.0.0/16"],"hosts":[],"fallbacks":[]}"#
        try text.write(toFile: file.path, atomically: false, encoding: .utf8)
        let first = try #require(file.load(as: .client))
        #expect(
            first.assignment
                == .init(.worker(portsByNode: [:]), address: assignment.address, ranges: assignment.ranges, nonWorkers: []))
        try file.save(first)
        #expect(try String(contentsOfFile: file.path, encoding: .utf8).contains(#""inheritedLANs":[]"#), "for a rollback")
        try text.dropLast().write(toFile: file.path, atomically: false, encoding: .utf8)
        #expect(file.load(as: .client) == nil && file.exists)
    }
}
