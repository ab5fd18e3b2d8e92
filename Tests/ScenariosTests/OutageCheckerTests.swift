import Testing

@testable import Scenarios

/// etcd has no quorum from 105 to 125 and is healthy at 126. A port is requested at 110 and assigned at 127.
@Suite("Checkers of an etcd outage") struct OutageCheckerTests {
    typealias Violation = CheckerTests.Violation

    private static let exposure = "worker-1/port-1"
    private static let newPorts = Expectation.newPorts(.seconds(5))
    private static let reported = Expectation.outageReported(.seconds(5))

    static let violations: [Violation] = [
        Violation(expectation: newPorts, how: "a port is assigned without a quorum") {
            $0.changeServers(from: 115, to: 140) { $0.ports[exposure] = 20_002 }
        },
        Violation(expectation: newPorts, how: "the port is late") {
            $0.changeServers(from: 127, to: 132) { $0.ports[exposure] = nil }
        },
        Violation(expectation: newPorts, how: "the port never comes") {
            $0.changeServers(from: 127, to: 140) { $0.ports[exposure] = nil }
        },
        Violation(expectation: newPorts, how: "no server says why the port waits") {
            $0.changeServers(from: 100, to: 140) { $0.pendingPorts = nil }
        },
        Violation(expectation: reported, how: "the outage is reported late") {
            $0.changeServers(from: 105, to: 111) { $0.etcdProblem = nil }
        },
        Violation(expectation: reported, how: "the report outlasts the outage") {
            $0.changeServers(from: 126, to: 132) { $0.etcdProblem = "no quorum" }
        },
        Violation(expectation: reported, how: "servers report the outage of one that is cut off") {
            ($0.history.faults[0].action, $0.history.faults[0].victims) = ("cut_from_etcd", ["controller-1"])
        },
    ]

    @Test(arguments: violations) func detects(_ violation: Violation) {
        var run = Self.outage(violation.expectation)
        #expect(run.first.outcome == .held, "\(run.first)")
        violation.apply(&run)
        #expect(run.first.outcome == .broken, "\(run.first)")
    }

    @Test(arguments: [newPorts, reported]) func aRunWithoutAnOutageIsInconclusive(_ expectation: Expectation) {
        var run = Self.outage(expectation)
        run.history.faults = []
        #expect(run.first.outcome == .inconclusive, "\(run.first)")
    }

    @Test func theLossOfOneMemberIsNoExcuseForWaiting() {
        var run = Self.outage(Self.newPorts)
        run.history.faults[0].victims = ["etcd-1"]
        #expect(run.first.outcome == .broken, "\(run.first)")
    }

    private static func outage(_ expectation: Expectation) -> SyntheticRun {
        var run = SyntheticRun(expectation)
        run.history.faults = [
            FaultRecord(number: 0, action: "kill", victims: ["etcd-1", "etcd-2"], began: 105, there: 105, ended: 126)
        ]
        run.history.faults[0].undoing = 125
        run.history.portRequests = [PortRequestRecord(t: 110, exposure: self.exposure)]
        run.changeServers(from: 108, to: 127) { $0.etcdProblem = "no quorum" }
        run.changeServers(from: 111, to: 127) { $0.pendingPorts = [self.exposure: "waiting"] }
        run.changeServers(from: 127, to: 140) { $0.ports[self.exposure] = 20_002 }
        return run
    }
}

extension SyntheticRun {
    fileprivate mutating func changeServers(from begin: Double, to end: Double, _ change: (inout ClusterView.Server) -> Void) {
        for (index, view) in self.history.views.enumerated() where (begin..<end).contains(view.t) {
            for server in view.servers.indices { change(&self.history.views[index].servers[server]) }
        }
    }
}
