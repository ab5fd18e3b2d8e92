import Addresses
import Intercept
import NodeNetwork
import Testing
import TunnelWire

@testable import TunnelClient

@Suite struct NodeReportsTests {
    private static let (first, second, node): (NodeAddress, NodeAddress, NodeAddress) = (0xC613_0001, 0xC613_0002, 0x0A00_0001)
    private let current = NodeAssignment(
        .worker(portsByNode: [:]), address: Self.first.ip, ranges: [], nonWorkers: [Self.node.ip])

    @Test func aTrialEndsWithTheFirstServerThatSaysSoAndNeverReturns() throws {
        var onTrial = NodeNetworkInfo(address: Self.first)
        (onTrial.isOnTrial, onTrial.keepsWayToApiserver) = (true, true)
        let tried = try #require(NodeReports.merge([onTrial], into: nil))
        #expect(tried.isOnTrial)
        func carriage(_ assignment: NodeAssignment?, isRefused: Bool = false, keepsWay: Bool = false) -> InterceptPlan.Carriage {
            NodeReports.apiserverCarriage(under: assignment, isRefused: isRefused, keepsWay: keepsWay, hasIPv6: false)
        }
        #expect(carriage(nil) == .pending)
        #expect(carriage(nil, isRefused: true) == .diverted)
        #expect(carriage(tried) == .diverted)
        #expect(carriage(tried, keepsWay: true).isRedirected)
        let moved = try #require(NodeReports.merge([onTrial, NodeNetworkInfo(address: Self.first)], into: tried))
        #expect(moved.isWorker)
        #expect(NodeReports.merge([onTrial], into: moved)?.isWorker == true)
        #expect(carriage(moved).isRedirected)
    }

    @Test func theAddressChangesOnlyWhenNoServerConfirmsIt() {
        let (old, new) = (NodeNetworkInfo(address: Self.first), NodeNetworkInfo(address: Self.second))
        #expect(NodeReports.merge([new, old], into: self.current)?.address.node == Self.first)
        #expect(NodeReports.merge([NodeNetworkInfo(), new], into: self.current)?.address.node == Self.second)
        #expect(NodeReports.merge([NodeNetworkInfo(problem: "off")], into: self.current) == nil)
    }

    @Test(arguments: [false, true]) func nonWorkersAreForgottenOnlyWhenAServerKnowsTheNodes(isComplete: Bool) {
        let info = NodeNetworkInfo(address: Self.first, isComplete: isComplete, nonWorkers: [0x0A00_0002])
        #expect(
            NodeReports.merge([info], into: self.current)?.nonWorkers.map(\.node) == (isComplete ? [] : [Self.node]) + [
                0x0A00_0002
            ])
    }

    @Test func eachServersPortsApplyToItsOwnMachineAndToOrdinaryNodes() {
        let nonWorkers = [Self.node, 0x0A00_0002, 0x0A00_0003]
        func ports(second: NodeNetworkInfo.Details) -> [[String]] {
            let infos = zip(nonWorkers, [.init(ownPorts: [22...22]), second]).map {
                NodeNetworkInfo(address: Self.first, nonWorkers: nonWorkers, own: [$0], details: $1)
            }
            let merged = NodeReports.merge(infos, into: nil)
            return nonWorkers.map { merged?.portsByNode[$0.ip]?.map(\.description).sorted() ?? [] }
        }
        #expect(ports(second: .init()) == [["22"], [], ["22"]])
    }

    @Test func programsAndServicesStayUntilAServerSaysOtherwise() {
        func merge(_ details: NodeNetworkInfo.Details, into current: NodeAssignment?) -> NodeAssignment? {
            NodeReports.merge([NodeNetworkInfo(address: Self.first, nonWorkers: [Self.node], details: details)], into: current)
        }
        let ssh = ProgramPorts(tcp: [22...22])
        let programs = [Self.node: ssh, 0x0A00_0009: ssh]
        let told = merge(.init(serviceRanges: ["10.96.0.0/24"], programs: programs, clusterIPs: ["10.96.0.10", "a"]), into: nil)
        let silent = merge(.init(), into: told)
        #expect(silent?.clusterIPs.map(\.description) == ["10.96.0.10"])
        #expect(silent?.programs == [Self.node.ip: ssh] && silent?.serviceRanges.map(\.description) == ["10.96.0.0/24"])
        #expect(merge(.init(programs: [Self.node: ProgramPorts()]), into: silent)?.programs == [Self.node.ip: ProgramPorts()])
        let rolledBack = NodeNetworkInfo(address: Self.first, nonWorkers: [Self.node], own: [Self.node], details: .init())
        #expect(NodeReports.merge([rolledBack], into: told)?.programs == [:])
    }

    @Test func anAddressThatARouterHoldsHasTheProgramsOfItsController() {
        let web = ProgramPorts(tcp: [443...443])
        let alias: NodeAddress = 0xCB00_710B
        let own = [Self.node, alias]
        let info = NodeNetworkInfo(address: Self.first, nonWorkers: own, own: own, details: .init(programs: [Self.node: web]))
        let assignment = NodeReports.merge([info], into: nil)
        #expect(assignment?.programs == [Self.node.ip: web] && assignment?.programsBehindRouters == [alias.ip: web])
    }

    @Test func aControllersPortsStayUntilItsOwnServerSaysOtherwise() {
        func info(own: NodeAddress, ports: [ClosedRange<UInt16>]) -> NodeNetworkInfo {
            NodeNetworkInfo(
                address: Self.first, nonWorkers: [Self.node, 0x0A00_0002], own: [own], details: .init(ownPorts: ports))
        }
        let linked = NodeReports.merge([info(own: Self.node, ports: [5_000...5_000])], into: nil)
        let elsewhere = NodeReports.merge([info(own: 0x0A00_0002, ports: [])], into: linked)
        #expect(elsewhere?.portsByNode.mapValues { $0.map(\.description) } == [Self.node.ip: ["5000"]])
        #expect(NodeReports.merge([info(own: Self.node, ports: [])], into: elsewhere)?.portsByNode == [:])
    }

    @Test func announcedAddressesStayUntilAServerKnowsTheNodes() {
        let details = NodeNetworkInfo.Details(announced: [0xCB00_710B: Self.node, Self.node: Self.second, 0x7F00_0001: Self.node])
        let complete = NodeNetworkInfo(address: Self.first, isComplete: true, nonWorkers: [Self.node], details: details)
        let merged = NodeReports.merge([complete], into: nil)
        #expect(merged?.announced == [IPAddress(ipv4: 0xCB00_710B): Self.node.ip])
        #expect(NodeReports.merge([NodeNetworkInfo(address: Self.first)], into: merged)?.announced == merged?.announced)
    }

    @Test func aServerCannotTakeTheDefaultRouteOrLoopback() {
        let ranges: [(NodeAddress, UInt8)] = [(0, 0), (0x8000_0000, 1), (0x7F00_0000, 8), (Self.first, 16), (Self.second, 200)]
        let info = NodeNetworkInfo(
            address: Self.first, isComplete: true, ranges: ranges.map { .init(network: $0, length: $1) },
            nonWorkers: [0x7F00_0001, 0])
        let merged = NodeReports.merge([info], into: nil)
        #expect(merged?.ranges.map(\.description) == ["198.19.0.0/16"])
        #expect(merged?.nonWorkers == [])
        #expect(NodeReports.merge([NodeNetworkInfo(address: 0x7F00_0001)], into: nil) == nil)
    }
}
