import Addresses
import AdminModel
import Kubernetes
import Testing

@testable import Doctor

@Suite struct NodeHealthTests {
    private var health = NodeHealth(
        node: Node(name: "w1", addresses: [.address(IPAddress(ipv4: 0xC613_0001))]),
        route: NodeAddressStatus("198.19.0.1", carrier: .init(.worker, "w1")), echo: .answered(size: 1_500),
        kubelet: .connected(names: []))

    private var rows: [Finding] { NodeHealthDiagnosis.rows([self.health], total: 1) }

    @Test(arguments: [([false, true], .ok), ([false], .warning), ([false, false], .fault)] as [([Bool], Finding.Status)])
    mutating func oneIsolatedPodIsNoFault(answers: [Bool], status: Finding.Status) throws {
        let pod = try #require(HostPort("10.244.1.2:80"))
        self.health.pods = answers.map { .init(target: pod, failure: $0 ? nil : "no answer in time") }
        #expect(self.rows.map(\.status) == [status])
        #expect(NodeHealthDiagnosis.workloads([self.health]).map(\.status) == (status == .ok ? [.ok] : []))
    }

    @Test mutating func aPodThatHasGoneMeanwhileIsNoFinding() throws {
        let (gone, silent) = (try #require(HostPort("10.244.1.2:80")), try #require(HostPort("10.244.1.3:80")))
        self.health.pods = [gone, silent].map { .init(target: $0, failure: "no answer in time") }
        self.health = self.health.keepingPods(in: PresentEndpoints(services: [], addresses: [try #require(silent.address)]))
        #expect(self.rows.map(\.status) == [.warning])
        self.health = self.health.keepingPods(in: PresentEndpoints(services: [], addresses: []))
        #expect(self.rows.map(\.status) == [.ok])
    }

    @Test mutating func aWorkerOfK3sThatAnnouncesItsExternalIPIsToldToDropThat() throws {
        let external = try #require(IPAddress("198.51.100.11"))
        self.health.node.distribution = .k3s
        self.health.node.flannelAddress = external
        #expect(self.rows.blames(.nodes, .warning, "--flannel-iface"))
        self.health.node.addresses.append(.address(external))
        #expect(self.rows.blames(.nodes, .warning, "without node-external-ip"))
        #expect(self.rows.blames(.nodes, .warning, "public-ip-overwrite"))
    }

    @Test mutating func theLowestLayerThatFailsIsTheCause() {
        self.health.node.flannelAddress = IPAddress("203.0.113.1")
        #expect(self.rows.blames(.nodes, .warning, "flannel announces 203.0.113.1"))
        self.health.kubelet = .unreachable("refused")
        #expect(self.rows.blames(.nodes, .fault, "its kubelet does not answer"))
        self.health.echo = .onlySmall(lostSize: 1_500)
        #expect(self.rows.blames(.nodes, .fault, "not one of 1500 bytes"))
        self.health.echo = .failed("timeout")
        #expect(self.rows.blames(.nodes, .fault, "198.19.0.1 does not answer"))
        self.health.route = self.health.route?.with(.offline, "its client is not linked")
        #expect(self.rows.blames(.nodes, .fault, "not linked"))
    }

    @Test func aLargeClusterIsSampledWithItsSuspects() {
        let names = (10..<40).map { "w\($0)" }
        var cluster = ClusterFacts(access: .nodes(names.map { Node(name: $0) }))
        cluster.kubelets = names.map {
            .init(node: $0, target: "", outcome: $0 == "w39" ? .unreachable("") : .connected(names: []))
        }
        func selection(isComplete: Bool) -> [NodeHealth] {
            NodeHealthProbe(
                cluster: cluster, network: .init(), scope: NodeScope(isComplete: isComplete) { _, _ in }, timeout: .zero
            )
            .selection
        }
        #expect(selection(isComplete: true).count == 30)
        #expect(selection(isComplete: false).last?.node.name == "w39")
        #expect(NodeHealthDiagnosis.rows(selection(isComplete: false), total: 30).last?.message == "10 of 30 Nodes left out")
    }
}
