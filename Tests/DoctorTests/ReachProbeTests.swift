import Addresses
import AdminModel
import Kubernetes
import Testing

@testable import Doctor

@Suite struct ReachProbeTests {
    private func node(_ name: String, _ agent: NodeHealth.Agent, hasPod: Bool = true) throws -> NodeHealth {
        var health = NodeHealth(node: Node(name: name, addresses: [.address(IPAddress(ipv4: 0xC613_0001))]), agent: agent)
        if case .daemon = agent { health.route = NodeAddressStatus("198.19.0.1", carrier: .init(.worker, name)) }
        if hasPod { health.pods = [.init(target: try #require(HostPort("10.244.1.2:80")))] }
        return health
    }

    @Test func eachWorkerCallsTheNextOneAndItsShareOfTheNodesWithoutADaemon() throws {
        let nodes = [
            try self.node("n1", .withoutDaemon), try self.node("n2", .isolated), try self.node("n3", .withoutDaemon),
            try self.node("w1", .daemon("w1")), try self.node("w2", .daemon("w2"), hasPod: false),
            try self.node("w3", .daemon("w3")),
        ]
        let plan = ReachProbe(lanHosts: [], timeout: .zero).plan(for: nodes, own: [])
        let expected = [["w3", "n1"], ["w3", "n3"], ["w1"]]
        #expect(plan.map { $0.map(\.purpose) } == expected.map { $0.map { Reach.Purpose.pod(node: $0) } })
    }
}
