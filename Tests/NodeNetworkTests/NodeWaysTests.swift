import Addresses
import Settings
import Testing
import TunnelWire

@testable import Netlink
@testable import NodeNetwork

@Suite struct NodeWaysTests {
    private static let ssh = Traffic(.tcp, 22...22)
    private var machine = Machine()

    private mutating func meet(controller node: String, programs: ProgramPorts? = ProgramPorts(tcp: [22...22, 6_443...6_443])) {
        self.machine.assignment.nonWorkers = [ip(node)]
        self.machine.assignment.controllers = [ip(node)]
        self.machine.assignment.programs[ip(node)] = programs
    }

    @Test(
        arguments: [
            ("10.0.0.11", nil, "203.0.113.11", false), ("10.0.0.11", "10.0.0.0/8", "203.0.113.11", true),
            ("10.0.0.11", nil, "10.0.0.11", true), ("203.0.113.1", nil, "203.0.113.11", true),
            ("192.168.1.11", nil, "192.168.1.11", true),
        ] as [(String, String?, String, Bool)])
    mutating func onlyItsProgramsStayOutsideAndOnlyByAWayOfTheWorkersOwn(node: String, route: String?, link: String, stays: Bool)
    {
        self.meet(controller: node)
        self.machine.dial("\(link):17000")
        if let route { self.machine.route(route, via: "192.168.1.2") }
        #expect(self.machine.list.ways.whole == [ip(node)])
        #expect(self.machine.list.ways.programs == (stays ? [ip(node): [Self.ssh]] : [:]))
    }

    @Test mutating func anAnswerShowsAWayToAPrivateAddress() {
        self.meet(controller: "10.0.0.11")
        #expect(self.machine.list.ways.worthDialling == [endpoint("10.0.0.11:22")])
        self.machine.input.learned.neighbours = [ip("10.0.0.11")]
        #expect(self.machine.list.ways.worthDialling == [] && self.machine.list.ways.programs == [ip("10.0.0.11"): [Self.ssh]])
    }

    @Test mutating func aPortThatTheFilterAdmitsIsEncryptedWhoeverHasIt() {
        self.meet(controller: "203.0.113.11", programs: ProgramPorts(tcp: [2_047...2_050], udp: [2_049...2_049]))
        self.machine.assignment.clusterPorts = [PortRange(2_049...2_049)]
        #expect(
            self.machine.list.ways.programs[ip("203.0.113.11")] == [Traffic(.tcp, 2_047...2_048), Traffic(.tcp, 2_050...2_050)])
    }

    @Test mutating func anAddressInTheWorkersSubnetMayBeANeighbours() {
        self.meet(controller: "192.168.1.11")
        #expect(self.machine.list.ways.partial == [ip("192.168.1.11")] && self.machine.list.ways.unreported == [])
    }

    @Test mutating func aNodeThatHasToldNothingIsClosedToPods() {
        self.meet(controller: "203.0.113.11", programs: nil)
        #expect(self.machine.list.ways.whole == [] && self.machine.list.ways.unreported == [ip("203.0.113.11")])
    }

    @Test mutating func aWorkerThatHasLinkedThroughAVPNKeepsItsOwnUDPOutside() {
        self.meet(controller: "203.0.113.11")
        #expect(self.machine.list.ways.vpnPorts == [:])
        self.machine.input.learned.hasLinkedByVPN = true
        let kept = self.machine.list.ways.vpnPorts[ip("203.0.113.11")] ?? []
        #expect([443, 8_472, 30_053, 51_820].filter { port in kept.contains { $0.includes(udpPort: port) } } == [443, 51_820])
    }

    @Test mutating func aFlowToAProgramKeepsItsWay() {
        self.meet(controller: "203.0.113.11", programs: ProgramPorts(udp: [51_820...51_820]))
        let isStale = self.machine.list.isStale(ownAddresses: [ip("198.19.0.1")])
        let flows = [51_820, 8_125].map {
            Conntrack.DatagramFlow(destination: ip("203.0.113.11"), port: $0, source: ip("192.168.1.10"))
        }
        #expect(flows.map(isStale) == [false, true])
    }
}
