import Addresses
import AdminModel
import Provisioning
import Settings
import Testing

@testable import Doctor

@Suite struct NodeNetworkDiagnosisTests {
    private func findings(_ role: Role, _ change: (inout NodeNetworkFacts) -> Void = { _ in }) -> [Finding] {
        var facts = NodeNetworkFacts(network: NodeNetworkStatus(.up))
        facts.network.address = "198.19.0.7"
        change(&facts)
        return NodeNetworkDiagnosis.findings(facts, role: role)
    }

    @Test func aDeviceThatIsDownHasItsReason() {
        #expect(self.findings(.client).map(\.status) == [.ok])
        #expect(self.findings(.client) { $0.network = .init(.refused, reason: "full") }.blames(.nodes, .fault, "full"))
        let unlinked = NodeNetworkProblem(.notCarried, about: "r", "no link")
        #expect(self.findings(.client) { $0.network.problems = [unlinked] }.blames(.nodes, .fault, "r: no link"))
        #expect(self.findings(.client) { $0.network = .init(.off) }.blames(.nodes, .fault, "restart"))
        #expect(self.findings(.client) { $0 = .init(absence: "stopped") }.map(\.status) == [.skipped])
        #expect(self.findings(.client) { $0 = .init(absence: "stopped", hasTUN: false) }.blames(.nodes, .fault, "modprobe tun"))
    }

    @Test func sideEffectsWarnAndWhatIsOutOfReachIsAFault() {
        func own(_ kind: NodeNetworkProblem.Kind, isIPv6: Bool = false) -> [Finding] {
            self.findings(.server) { $0.network.problems = [.init(kind, about: "subject", isIPv6: isIPv6, "message")] }
        }
        #expect(own(.sideEffect).blames(.nodes, .warning, "subject", "message"))
        #expect(own(.refusedPort).blames(.nodes, .warning) && own(.refusedStrangers).problems.isEmpty)
        #expect(own(.outOfReach).blames(.nodes, .fault) && own(.outOfReach, isIPv6: true).blames(.nodes, .warning))
        func worker(_ kind: NodeNetworkProblem.Kind) -> [Finding] {
            self.findings(.server) { $0.others = [NodeAddressStatus("198.19.0.8", carrier: .init(.worker, "w2")).with(kind, "")] }
        }
        #expect(worker(.offline).blames(.nodes, .warning, "w2") && worker(.offline)[0].says(.ok, "reaches 0 workers"))
        #expect(worker(.wrongInternalIP).blames(.nodes, .fault, "join --node-network on w2"))
    }

    @Test func onlySingleLANHostsThatAreRoutedAreTried() {
        let hosts: [NodeNetworkStatus.LANHost] = [
            .init(range: "10.0.0.50/32", ports: [2_049...2_049, 3_260...3_262], routed: true),
            .init(range: "10.0.1.0/24", ports: [22...22], routed: true),
            .init(range: "10.9.0.1/32", ports: [22...22], routed: false),
        ]
        #expect(
            ReachProbe(lanHosts: hosts, timeout: .zero).lanTargets.map(\.description) == ["10.0.0.50:2049", "10.0.0.50:3260"])
    }

    @Test func theKubeletMustHaveTheNodeAddress() {
        let with = { (flags: [String]) in self.findings(.client) { $0.kubelet = RunningKubelet(command: ["kubelet"] + flags) } }
        #expect(with(["--node-ip=198.19.0.7"]).problems.isEmpty)
        #expect(
            with([]).blames(.nodes, .fault, "without --node-ip")
                && with(["--node-ip=10.0.0.1"]).blames(.nodes, .fault, "10.0.0.1"))
    }

    @Test func theOverlayMustSendFromTheInternalIP() {
        func with(_ device: String, from source: String, on role: Role, internalIP: String = "") -> [Finding] {
            self.findings(role) { ($0.overlays[device], $0.internalIP) = (IPAddress(source), IPAddress(internalIP)) }
        }
        #expect(with("flannel.1", from: "198.19.0.7", on: .client).problems.isEmpty)
        #expect(with("flannel.1", from: "192.168.1.10", on: .client).blames(.nodes, .warning, "FLANNELD_IFACE"))
        #expect(with("vxlan9", from: "192.168.1.10", on: .client).problems.isEmpty)
        #expect(with("vxlan.calico", from: "10.0.0.11", on: .server).problems.isEmpty)
        #expect(with("vxlan.calico", from: "198.19.0.7", on: .server).blames(.nodes, .fault, "kubernetes-internal-ip"))
        #expect(
            with("flannel.1", from: "203.0.113.11", on: .server, internalIP: "10.0.0.11").blames(.nodes, .warning, "10.0.0.11"))
    }

    @Test func aSilentNodeIsNamedUnlessNoneAnswers() {
        func with(tried: Int) -> [Finding] {
            self.findings(.client) { ($0.silentNodes, $0.triedNodes) = (["a": "timed out"], tried) }
        }
        #expect(with(tried: 2).blames(.nodes, .warning, "gotunnelctl nodes"))
        #expect(with(tried: 1).blames(.nodes, .warning, "no controller's kubelet answers through gotunnel0 (a: timed out)"))
    }
}
