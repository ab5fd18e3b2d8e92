import Addresses
import Settings
import Testing

@testable import Netlink
@testable import NodeNetwork

@Suite struct TunnelListTests {
    private var machine = Machine()

    private func lanEntry() throws -> TunnelList.Entry { try #require(self.machine.list.entries.first { $0.lanHost != nil }) }

    @Test mutating func everyOverlayToANodeAtTheGatewaysAddressEntersTheTunnel() throws {
        self.machine.assignment.nonWorkers += [ip("192.168.1.1")]
        self.machine.assignment.announced = [ip("203.0.113.11"): ip("192.168.1.1")]
        self.machine.addVXLAN("flannel.1", port: 8_473)
        self.machine.addVXLAN("iot", port: 8_472)
        let entry = try #require(self.machine.list.entries.first { $0.reason == .routers })
        #expect(entry.traffic.compactMap(\.ports?.lowerBound) == [8_472, 4_789, 6_081, 8_473])
        #expect(self.machine.list.announced == self.machine.assignment.announced)
    }

    @Test mutating func aWorkerNeverSteersItsOwnAddressOrGateway() {
        self.machine.assignment.nonWorkers += ["192.168.1.1", "192.168.1.10", "192.168.1.77"].map(ip)
        #expect(self.machine.list.ranges(.allNodes) == ["10.0.0.11", "192.168.1.77"].map(cidr))
        #expect(self.machine.list.ranges(.routers) == [cidr("192.168.1.1")])
        #expect(
            self.machine.state.ipv4.reportedRoutes().map(\.row).filter { $0.state == .refused }.map(\.destination) == [
                "192.168.1.1", "192.168.1.10",
            ])
    }

    @Test mutating func aPodsAddressIsNoMachineUnlessAControllerHasIt() {
        self.machine.assignment.nonWorkers += ["10.244.2.5", "10.244.2.11"].map(ip)
        self.machine.assignment.controllers = [ip("10.244.2.11")]
        self.machine.route("10.244.2.0/24", via: "10.244.2.0", on: "flannel.1")
        #expect(self.machine.list.ranges(.allNodes) == ["10.0.0.11", "10.244.2.11"].map(cidr))
    }

    @Test mutating func aLANHostEntersWhateverTheUplinkAndTheCNIsPoolAre() throws {
        self.machine.assignment.lanHosts = [lanHost("10.0.0.50", 2_049)]
        self.machine.assignment.podRanges = [cidr("10.0.0.0/8")]
        for connectivity in [MachineFacts.Connectivity.online, .offline, .neverOnline] {
            for defaultRoute in [MachineFacts.DefaultRoute.present, .blocked, .missing] {
                self.machine.connectivity = connectivity
                self.machine.defaultRoute = defaultRoute
                #expect(try self.lanEntry().way == .tunnel)
                #expect(self.machine.destinations(in: 17_004) == ["10.0.0.50/32"])
            }
        }
    }

    @Test mutating func aSpecificRouteStaysAndIsTheOnlyWayPastTheGuard() throws {
        self.machine.assignment.lanHosts = [lanHost("10.5.0.0/23", 443)]
        self.machine.route("10.5.1.0/24", via: "10.8.0.1", on: "tun0")
        #expect(try self.lanEntry().ranges == [cidr("10.5.0.0/24")])
        #expect(
            self.machine.list.clearPaths(self.machine.facts())
                == [ClearPath(interface: "tun0", destinations: [cidr("10.5.1.0/24")], gateways: [ip("10.8.0.1")])])
    }

    @Test(arguments: [
        (["10.0.0.11:17000"], false), (["10.0.0.11:17000", "203.0.113.11:17000"], true),
        (["10.0.0.11:17000", "c2.example.com:17000"], true), (["172.16.0.1:17000"], true),
    ])
    mutating func onlyLinksThatAreAllPrivateLeaveALANHostToTheDefaultRoute(servers: [String], entersTunnel: Bool) throws {
        self.machine.assignment.lanHosts = [lanHost("10.0.0.50", 2_049)]
        self.machine.input.links = .init(servers: Set(servers.map(endpoint)))
        self.machine.linkByDefaultRoute()
        #expect(try (self.lanEntry().way == .tunnel) == entersTunnel)
    }

    @Test mutating func onlyTheDefaultRouteThatHasCarriedALinkKeepsALANHost() throws {
        self.machine.assignment.lanHosts = [lanHost("10.0.5.50", 514)]
        self.machine.dial("10.0.0.11:17000")
        let withoutVPN = [
            ip("10.0.0.11"): DefaultRouteEntry(table: 254, length: 0, interfaces: ["eth0"], gateways: [ip("192.168.1.1")])
        ]
        #expect(self.machine.plan.defaultRoute(provenBy: [ip("10.0.0.11")]) == nil)
        self.machine.linksByDefaultRoute = withoutVPN
        #expect(self.machine.plan.defaultRoute(provenBy: []) == nil)
        #expect(try self.lanEntry().way == .tunnel)
        self.machine.linkByDefaultRoute(on: "wg0")
        #expect(try self.lanEntry().way == .defaultRoute)
        self.machine.linksByDefaultRoute = withoutVPN
        #expect(try self.lanEntry().way == .tunnel)
    }

    @Test mutating func aDialledWorkersLinkSaysNothingOfItsDefaultRoute() throws {
        self.machine.assignment.lanHosts = [lanHost("10.0.5.50", 514)]
        self.machine.input.links = .init(servers: [endpoint("10.0.0.11:17000")], hasOtherWay: true)
        self.machine.linkByDefaultRoute()
        #expect(try self.lanEntry().way == .tunnel)
    }

    @Test mutating func aNullRouteIsNoWayToANode() {
        self.machine.assignment.nonWorkers += ["10.1.0.7", "198.51.100.7", "192.0.2.7"].map(ip)
        self.machine.route("10.1.0.0/16", via: "192.168.1.2")
        self.machine.routes += ["10.0.0.0/8", "198.51.100.0/24"].map {
            .init(destination: cidr($0), interfaces: [], gateways: [])
        }
        #expect(self.machine.list.ranges(.wholeNodes) == ["10.0.0.11", "198.51.100.7"].map(cidr))
    }

    @Test mutating func aLinkIsExemptByAddressAndPortTogether() {
        self.machine.assignment.lanHosts = [lanHost("10.0.0.0/16", 8_080)]
        self.machine.dial("203.0.113.11:443", "tunnel.example.com:8443", proxy: "10.0.5.8:8080")
        #expect(self.machine.list.exemptEndpoints == [endpoint("10.0.5.8:8080")])
        #expect(self.machine.list.exemptions.last?.senders == .machine)
        self.machine.dial("203.0.113.11:443", "tunnel.example.com:8443", proxy: "127.0.0.1:3128")
        #expect(self.machine.list.exemptions.dropFirst() == [.init(target: .nodePort(8_443), senders: .machineAndContainers)])
    }

    @Test(arguments: [MachineFacts.DefaultRoute.present, .missing])
    mutating func aLinkIsKeptOutOfTheDeviceEvenAsTheRouteOfLastResortGoes(defaultRoute: MachineFacts.DefaultRoute) {
        self.machine.assignment.nonWorkers = [ip("203.0.113.11")]
        self.machine.defaultRoute = defaultRoute
        let output = self.machine.state.ruleset.chains.first { $0.name == "default_output" }
        #expect(output?.rules.first?.last == .goto("no_route"))
    }

    @Test mutating func aFlowIsForgottenIfItsSourceBelongsToTheOtherWay() {
        self.machine.assignment.lanHosts = [lanHost("10.5.0.0/23", 514)]
        self.machine.route("10.5.1.0/24", via: "192.168.1.2")
        let isStale = self.machine.list.isStale(ownAddresses: [ip("198.19.0.1")])
        func flow(_ source: String, _ destination: String, port: Int = 514) -> Bool {
            isStale(.init(destination: ip(destination), port: port, source: ip(source)))
        }
        #expect(flow("192.168.1.10", "10.5.0.7") && flow("198.19.0.1", "10.5.1.7"))
        #expect(!flow("198.19.0.1", "10.5.0.7") && !flow("192.168.1.10", "10.5.1.7"))
        #expect(!flow("192.168.1.10", "10.5.0.7", port: 515))
        #expect(!flow("198.19.0.1", "10.9.0.7"), "as a new flow, that to a former entry would leave unencrypted")
    }

    private static func forwards(_ machine: Machine, to address: String) -> Bool {
        machine.plan.privateNetwork.flatMap(\.destinations).contains { $0.contains(ip(address)) }
    }

    @Test func aControllerForwardsOnlyWithinItsPrivateNetwork() {
        var hosted = Machine.controller(at: "203.0.113.11", gateway: "203.0.113.1", peer: "192.168.1.10")
        hosted.route("10.0.0.0/16", via: "203.0.113.2")
        hosted.route("198.51.100.0/24", via: "203.0.113.1")
        hosted.route("192.0.2.0/24", on: "ppp0")
        hosted.route("100.64.0.7", via: "203.0.113.2")
        let candidates = ["100.64.0.7", "203.0.113.21", "10.0.7.7", "192.168.1.10", "172.16.0.1", "198.51.100.7", "192.0.2.7"]
        #expect(candidates.filter { Self.forwards(hosted, to: $0) } == ["100.64.0.7", "203.0.113.21", "10.0.7.7"])
    }

    @Test(arguments: [("10.0.0.12", false, true), ("10.0.1.12", true, true), ("10.0.1.12", false, false)])
    func theDefaultRouteCountsOnlyInAClusterWithOneSite(peer: String, hasAnswered: Bool, counts: Bool) {
        var office = Machine.controller(peer: peer)
        office.input.learned.neighbours = hasAnswered ? [ip(peer)] : []
        office.assignment.lanHosts = [lanHost("172.20.0.50", 2_049)]
        #expect(Self.forwards(office, to: "172.20.0.50") == counts)
        #expect(office.plan.distantLANHosts.isEmpty == counts)
        #expect(Self.forwards(office, to: peer) == (peer == "10.0.0.12"))
        #expect(office.plan.worthDialling(among: office.assignment.controllers) == (counts ? [] : [ip(peer)]))
    }

    @Test func aControllersOwnPodsAreNoWayToAListedRange() {
        var rented = Machine.controller(at: "203.0.113.11", gateway: "203.0.113.1")
        rented.add("10.0.104.0", length: 32, on: "flannel.1")
        rented.assignment.lanHosts = [lanHost("10.0.0.0/16", 5_432), lanHost("10.0.104.0", 443)]
        #expect(rented.plan.distantLANHosts == [cidr("10.0.0.0/16")])
    }

    @Test func aPeersPublicAliasSaysNothingOfItsSite() {
        var cloud = Machine.controller()
        cloud.assignment.controllers.append(ip("203.0.113.12"))
        #expect(!Self.forwards(cloud, to: "172.20.0.50"))
        cloud.assignment.kind = .controller(.init(internalIP: ip("10.0.0.11"), peerAliases: [ip("203.0.113.12")]))
        #expect(Self.forwards(cloud, to: "172.20.0.50"))
    }

    @Test func aRentedControllerDialsNoPrivateAddressThroughItsHoster() {
        let rented = Machine.controller(at: "203.0.113.11", gateway: "203.0.113.1", peer: "192.168.1.10")
        #expect(rented.plan.worthDialling(among: rented.assignment.controllers) == [])
    }

    @Test func aNeighbourIsForgottenWhenEitherControllerLeaves() {
        let office = Machine.controller(peer: "10.0.1.12").assignment
        let moved = Machine.controller(at: "192.168.1.10", peer: "10.0.1.12").assignment
        for (next, stays) in [(office, true), (moved, false), (Machine.controller().assignment, false)] {
            var learned = LearnedState()
            learned.neighbours = [ip("10.0.1.12")]
            learned.forgetNeighbours(between: office, and: next)
            #expect(learned.neighbours.isEmpty != stays)
        }
    }
}
