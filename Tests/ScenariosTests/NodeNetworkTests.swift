import TestKit
import Testing
import Workloads

@testable import Scenarios

@Suite("Scenarios on the node network") struct NodeNetworkTests {
    private func topology(clientLines: [String] = []) -> Topology {
        var spec = TopologySpec()
        spec.network = .namespaces
        spec.hasNodeNetwork = true
        spec.clients = 4
        spec.clientLines = clientLines
        return TestCluster.topology(of: spec, in: "/d")
    }

    @Test("each controller's address has a worker that dials it, and so has the ClusterIP")
    func addresses() {
        let topology: Topology = self.topology()
        let dialled: [String] = topology.clients.indices.map { NodeNetworkSetup.apiserverAddress(ofClient: $0, in: topology) }
        #expect(dialled == ["10.98.0.1:6443", "10.98.0.2:6443", "10.98.0.3:6443", "10.96.0.1:443"])
        #expect(topology.clients.allSatisfy { $0.forwards.isEmpty })
    }

    @Test func aScenarioMayReplaceTheKubernetesSection() {
        let own: String = "kubernetes: {node_network: true, direct_links: false}"
        #expect(self.topology().clients[0].extraLines == ["kubernetes: {node_network: true}"])
        #expect(self.topology(clientLines: [own]).clients[0].extraLines == [own])
    }

    @Test("a run is inconclusive if an apiserver had no long stream before the first fault")
    func unusedApiserver() {
        func verdicts(thirdAcceptsAt time: Double) -> [Verdict] {
            var run = SyntheticRun(.broken(.atMost(0)))
            run.scenario.topology.hasNodeNetwork = true
            for (who, t) in [("apiserver-1", 99.0), ("apiserver-2", 99.0), ("apiserver-3", time)] {
                run.add(Observation(t: t, who: who, kind: .exec, http: "1.1", what: .accepted, id: who, by: who))
            }
            return Checker.check(run.scenario, run.history).filter { $0.outcome != .held }
        }
        #expect(verdicts(thirdAcceptsAt: 99).isEmpty)
        let late: [Verdict] = verdicts(thirdAcceptsAt: 111)
        #expect(late.map(\.outcome) == [.inconclusive])
        #expect(late.first?.measured == "no long stream had reached apiserver-3 before the first fault")
    }
}
