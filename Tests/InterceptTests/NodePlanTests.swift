import Addresses
import Foundation
import Settings
import Testing

@testable import Netlink
@testable import NodeNetwork

@Suite struct NodePlanTests {
    private var assignment: NodeAssignment
    private var host: HostNetworks

    init() throws {
        let hosts = ["10.0.0.1", "192.168.1.1", "192.168.1.10", "192.168.1.77", "198.19.255.254"].compactMap { IPAddress($0) }
        self.assignment = NodeAssignment(
            address: IPAddress(ipv4: 0xC613_0001), ranges: [NodeNetworkSettings.defaultCIDR], hosts: hosts)
        self.host = HostNetworks(
            addresses: [.init(hosts[2], subnet: CIDR(around: hosts[2], length: 24), interface: 2)], gateways: [hosts[1]])
    }

    private func plan(_ side: NodePlan.Side = .worker(linkPorts: [17_000])) -> NodePlan {
        NodePlan(self.assignment, side: side, intercept: InterceptSettings(), host: self.host)
    }

    private var serversMainRoutes: [Route] { self.plan(.server).routes(through: 9).filter { $0.table == Route.mainTable } }

    @Test func aWorkerNeverRoutesItsOwnAddressOrGateway() {
        let routes = self.plan().routes(through: 9).filter { $0.table == 17_002 }
        #expect(routes.map(\.destination.description) == ["198.19.0.0/16", "10.0.0.1/32", "192.168.1.77/32"])
        #expect(self.plan().rows().filter { $0.state == .refused }.map(\.destination) == ["192.168.1.1", "192.168.1.10"])
    }

    @Test(arguments: [("198.18.0.5", "198.19.0.0/24"), ("198.19.77.7", "198.19.0.0/24"), ("203.0.113.11", "198.19.0.0/16")])
    mutating func behindFakeIPsOnlyTheUsedRangeIsRouted(link: String, routed: String) throws {
        self.assignment.usedRanges = [try #require(CIDR("198.19.0.0/24"))]
        let plan = self.plan(.worker(linkPorts: [17_000], linkAddresses: [try #require(IPAddress(link))]))
        #expect(plan.ranges.map(\.description) == [routed])
        #expect(plan.routedHosts.map(\.description).contains("198.19.255.254") == routed.hasSuffix("/24"))
    }

    @Test(arguments: [
        (["198.19.0.2/32"], true), (["10.0.0.1/32"], true), (["198.19.0.2/32", "0.0.0.0/0"], false), (["10.9.0.0/24"], false),
    ])
    func anOverlaysTableHasNodesAndNoDefaultRoute(destinations: [String], isOverlay: Bool) {
        #expect(
            self.plan().leadsToNodes(destinations.compactMap { CIDR($0) }.map { Route(destination: $0, table: 77) }) == isOverlay)
    }

    @Test mutating func anOrdinaryNodesDeviceHasAnAddressOnlyBesideCilium() throws {
        let address = try #require(IPAddress("192.168.1.10"))
        self.assignment = NodeAssignment(address: address, ranges: self.assignment.ranges, hosts: self.assignment.hosts)
        var plan = self.plan()
        plan.interfaceNames = [2: "eth0", 3: "flannel.1"]
        #expect(plan.deviceAddress == nil)
        plan.interfaceNames[3] = "cilium_host"
        #expect(plan.deviceAddress == address)
    }

    @Test func linksAndDNSPassTheHostsTable() {
        let rules = self.plan().rules.sorted { $0.priority < $1.priority }
        let exemptions = rules.prefix { $0.action == .goto(rules[rules.count - 1].priority) }
        #expect(exemptions.compactMap(\.destinationPorts?.lowerBound) == [53, 17_000])
        #expect(self.plan(.server).rules.filter { $0.table != nil }.map(\.destination) == [NodeNetworkSettings.defaultCIDR])
    }

    @Test(
        arguments: [
            ("10.0.0.1", 0, false, true), ("10.0.0.1", 0, true, false), ("10.0.0.1", 8, false, false),
            ("203.0.113.1", 0, false, false),
            ("203.0.113.1", nil, false, true),
        ] as [(String, Int?, Bool, Bool)])
    mutating func allTrafficEntersOnlyForAHostThatWasOutOfReach(
        text: String, route: Int?, isDialled: Bool, isTunnelled: Bool
    ) throws {
        let address = try #require(IPAddress(text))
        self.assignment.hosts = [address]
        var plan = self.plan(.worker(linkPorts: [], linkAddresses: isDialled ? [address] : []))
        plan.ownRoutes[address] = route
        #expect(plan.tunnelledHosts.contains(address) == isTunnelled)
    }

    @Test func anOverlaysNextHopIsNoGateway() throws {
        var route = Route(
            destination: try #require(CIDR("192.168.7.0/26")), table: 0, interface: 5, gateways: [self.assignment.hosts[0]])
        #expect(HostNetworks.gateways(of: route, device: 9) == route.gateways)
        #expect(HostNetworks.gateways(of: route, device: 5).isEmpty)
        route.isOnLink = true
        #expect(HostNetworks.gateways(of: route, device: 9).isEmpty)
        route.destination = AddressFamily.ipv4.everything
        #expect(HostNetworks.gateways(of: route, device: 9) == route.gateways)
    }

    @Test(arguments: [([], 90), ([5_270], 90), ([88, 89], 84), ([7, 8], 3), ([11], 5), ([2, 50], 46)] as [([UInt32], UInt32)])
    func theRulesMoveAheadOfAVPN(vpn: [UInt32], first: UInt32) {
        let cilium = RoutingRule(priority: 9, action: .lookUp(table: 2_004), mark: 0x200, mask: 0xF00)
        let others = vpn.map { RoutingRule(priority: $0, action: .lookUp(table: 51_820), isProtected: false) } + [cilium]
        var plan = self.plan()
        plan.priorities = RulePriorities(among: others + plan.rules, table: 17_000)
        #expect(plan.priorities.interception == first)
        #expect(RulePriorities(among: others + plan.rules, table: 17_000) == plan.priorities)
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

    @Test mutating func aNetworkOfTheHostInsideTheRangeStaysTheHosts() throws {
        let network = try #require(CIDR("198.19.128.0/17"))
        self.host.addresses.insert(.init(network.network, subnet: network))
        #expect(self.plan().problem == nil)
        #expect(self.serversMainRoutes.map(\.destination.description) == ["198.19.0.0/17"])
        #expect(self.plan(.server).rows().filter { $0.state == .refused }.map(\.destination) == ["198.19.128.0/17"])
        self.assignment.address = IPAddress(ipv4: 0xC613_8001)
        #expect(self.plan().problem?.contains("overlaps this machine's network 198.19.128.0/17") == true)
    }

    @Test mutating func aServerFallsBackToTheFirstControllerOnItsSubnet() {
        let (remote, own, neighbour) = (self.assignment.hosts[0], self.assignment.hosts[2], self.assignment.hosts[3])
        (self.assignment.internalIP, self.assignment.fallbacks) = (own, [remote, own, neighbour])
        let routes = self.serversMainRoutes
        #expect(routes.map(\.gateways) == [[], [neighbour]])
        #expect(routes.allSatisfy { $0.source == own } && routes[0].metric < routes[1].metric)
        // Once it is installed, the route makes that controller one of the host's gateways.
        self.host.gateways.insert(neighbour)
        #expect(self.serversMainRoutes == routes)
        self.assignment.fallbacks = [remote]
        #expect(self.serversMainRoutes.count == 1)
        #expect(self.plan(.server).rows()[0].reason?.contains("no other controller is on this machine's subnet") == true)
    }

    @Test func theStoredFormatOpens() throws {
        let file = NodeAssignmentFile(directory: NSTemporaryDirectory() + UUID().uuidString)
        let directory = (file.path as NSString).deletingLastPathComponent
        try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(atPath: directory) }
        try file.save(self.assignment)
        #expect(file.load() == self.assignment)
        let text = #"{"version":1,"address":"198.19.0.1","ranges":["198.19.0.0/16"],"hosts":[],"fallbacks":[]}"#
        try text.write(toFile: file.path, atomically: false, encoding: .utf8)
        #expect(file.load() == NodeAssignment(address: self.assignment.address, ranges: self.assignment.ranges, hosts: []))
        try text.dropLast().write(toFile: file.path, atomically: false, encoding: .utf8)
        #expect(file.load() == nil && file.exists)
    }
}
