import Addresses
import Testing
import TunnelPackets
import TunnelWire

@testable import Netlink
@testable import NodeNetwork

@Suite struct ShortcutPlanTests {
    private static let own = MACAddress(prefix: 0x0200, suffix: 0)

    /// The Nodes' addresses in the overlay count from 1.
    private func plan(_ machine: Machine, nodes: [String]) -> ShortcutPlan {
        let remotes = nodes.enumerated().map { (MACAddress(prefix: 0x0200, suffix: UInt32($0 + 1)), ip($1)) }
        return self.plan(machine, remotes: Dictionary(uniqueKeysWithValues: remotes))
    }

    private func plan(_ machine: Machine, remotes: [MACAddress: IPAddress], mtu: Int = 1_450) -> ShortcutPlan {
        ShortcutPlan(
            [machine.state.ipv4],
            devices: [VXLANDevice(index: 9, address: Self.own, port: 8_472, network: 1, mtu: mtu, remotes: remotes)], mtu: 1_500)
    }

    /// By each Node's number, whether it has a worker's rights.
    private func workers(in plan: ShortcutPlan) -> [UInt32: Bool] {
        Dictionary(
            uniqueKeysWithValues: plan.table.entries.map { ($0.remote.suffix, $1.label.bytes[0] == ShortcutPlan.workerLabel) })
    }

    @Test func aWorkerTakesItToEveryNodeButNotToAnUnknownAddress() {
        let plan = self.plan(Machine(), nodes: ["10.0.0.11", "198.19.0.2", "192.0.2.99", "198.19.0.1"])
        #expect(self.workers(in: plan) == [1: false, 2: true])
    }

    @Test func aNodeWithTheWorkersOwnAddressStaysOut() {
        #expect(self.plan(Machine(address: "10.0.0.11", gateway: "10.0.0.1"), nodes: ["10.0.0.11"]).isEmpty)
    }

    @Test(arguments: [true, false]) func theOtherNodesTakeItOnlyToWorkers(isController: Bool) {
        let plan = self.plan(isController ? .controller() : .ordinaryNode, nodes: ["10.0.0.12", "198.19.0.2"])
        #expect(self.workers(in: plan) == [2: true])
    }

    @Test func anAnnouncedAddressLeadsToItsNode() {
        var machine = Machine()
        machine.assignment.announced = [ip("203.0.113.77"): ip("10.0.0.11")]
        let path = VXLANPath(from: PacketAddress(ip("198.19.0.1")), to: PacketAddress(ip("10.0.0.11")), port: 8_472, network: 1)
        #expect(self.plan(machine, nodes: ["203.0.113.77"]).table.entries.values.map(\.path) == [path])
    }

    @Test func nodesThatAFilterCannotTellApartKeepTheUsualWay() {
        let remotes = [MACAddress(prefix: 2, suffix: 1): ip("198.19.0.2"), MACAddress(prefix: 4, suffix: 1): ip("10.0.0.12")]
        #expect(self.plan(.controller(), remotes: remotes).isEmpty)
    }

    @Test func aLargeClusterGetsFiltersThatFitIntoAPage() {
        let plan = self.plan(.controller(), nodes: (0..<2_500).map { "198.19.\(1 + $0 / 250).\(1 + $0 % 250)" })
        let filters = plan.filters(tap: 20, tun: 21)
        #expect(plan.table.entries.count == 2_500)
        #expect(Set(filters.map(\.place)).count == filters.count)
        #expect(filters.allSatisfy { $0.message.encoded().count < 3_200 })
    }

    @Test func aControllerThatIsTheWorkersGatewayHasItToo() {
        #expect(
            self.workers(in: self.plan(Machine(address: "10.0.0.12", gateway: "10.0.0.11"), nodes: ["10.0.0.11"])) == [1: false])
    }

    @Test func noOriginalGoesOnThatWouldBeFragmented() {
        let remotes = [MACAddress(prefix: 2, suffix: 1): ip("198.19.0.2")]
        #expect([Machine(), .controller()].map { self.plan($0, remotes: remotes, mtu: 1_451).isEmpty } == [false, true])
    }

    @Test func onlyAMachineWithAFallbackRouteLetsThePacketsGoOn() {
        let interfaces = [Machine(), .controller()].map {
            self.plan($0, nodes: ["198.19.0.2"]).filters(tap: 20, tun: 21).map(\.place.interface)
        }
        #expect(interfaces == [[20, 9], [20, 9, 21, 21]])
    }
}
