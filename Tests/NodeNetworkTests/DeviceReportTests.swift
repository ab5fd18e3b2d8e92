import Addresses
import AdminModel
import Testing

@testable import NodeNetwork

@Suite struct DeviceReportTests {
    private func report(_ machine: Machine = Machine(), misrouted: [CIDR: String] = [:]) -> DeviceReport {
        .up(.worker, machine.state.ipv4.reportedRoutes(misrouted: misrouted))
    }

    @Test func aWorkerHasItsAddressItsRangesAndTheOtherNodes() {
        let status = self.report().status
        #expect(status.state == .up && status.reason == nil && status.problems == [])
        #expect(status.address == "198.19.0.1" && status.ranges == ["198.19.0.0/16"] && status.nodes == ["10.0.0.11"])
    }

    @Test func aDeviceThatIsDownSaysWhetherWaitingHelps() {
        let waiting = DeviceReport.down(reason: "not yet", isRefused: false)
        let refused = DeviceReport.down(reason: "full", isRefused: true)
        #expect(waiting.status == NodeNetworkStatus(.waiting, reason: "not yet") && waiting.rows.map(\.state) == [.offline])
        #expect(refused.status == NodeNetworkStatus(.refused, reason: "full") && refused.rows.map(\.state) == [.refused])
    }

    @Test func anAddressCountsOnlyWhileIPv4IsCarried() {
        let unlinked = self.report().obstructed(by: "no link")
        #expect(unlinked.status.state == .waiting && unlinked.status.reason == "no link")
        #expect(unlinked.status.address == "198.19.0.1" && unlinked.rows.map(\.state) == [.ok, .offline, .offline])
        #expect(self.report(misrouted: [cidr("10.0.0.11"): "hidden"]).status.interruption?.text == "10.0.0.11: hidden")

        let misrouted = NodeRoute(.node(ip("fd00::2")), .notCarried, "hidden")
        let status = DeviceReport.up(.worker, [NodeRoute(.own(ip("fd00::1"))), misrouted]).status
        #expect(status.state == .up && status.ipv6Address == "fd00::1" && status.problems.map(\.kind) == [.notCarried])
    }

    @Test func aNodeAtThisMachinesGatewayIsOutOfReach() {
        let status = self.report(Machine(address: "10.0.0.50", gateway: "10.0.0.11")).status
        #expect(status.nodes == [] && status.problems.map(\.kind) == [.outOfReach])
    }

    @Test func aControllerSaysWhichLANHostsItReaches() {
        var machine = Machine.controller(at: "203.0.113.11", gateway: "203.0.113.1", peer: "203.0.113.12")
        machine.assignment.lanHosts = [lanHost("10.0.0.50", 2_049), lanHost("203.0.113.50", 22)]
        #expect(
            self.report(machine).status.lanHosts == [
                .init(range: "10.0.0.50/32", ports: [2_049...2_049], routed: false),
                .init(range: "203.0.113.50/32", ports: [22...22], routed: true),
            ])
    }

    @Test func aSideEffectHidesNoFailure() {
        let range = cidr("198.19.0.0/16")
        #expect(self.report().noting("overlaps", of: range).status.problems.map(\.kind) == [.sideEffect])
        #expect(self.report(misrouted: [range: "gone"]).noting("overlaps", of: range).status.problems.map(\.message) == ["gone"])
    }
}
