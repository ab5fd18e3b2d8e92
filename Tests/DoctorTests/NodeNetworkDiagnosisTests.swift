import Addresses
import AdminModel
import Provisioning
import Settings
import Testing

@testable import Doctor

@Suite struct NodeNetworkDiagnosisTests {
    private func row(_ destination: String, _ via: String?, _ state: RouteRow.State = .ok, _ reason: String? = nil) -> RouteRow {
        RouteRow(destination: destination, kind: .nodeNetwork, via: via.map { RouteRow.Via($0) }, state: state, reason: reason)
    }

    private func findings(_ role: Role, _ change: (inout NodeNetworkFacts) -> Void = { _ in }) -> [Finding] {
        var facts = NodeNetworkFacts(routes: [self.row("198.19.0.7", "local"), self.row("198.19.0.0/16", "tunnel")])
        change(&facts)
        return NodeNetworkDiagnosis.findings(facts, role: role)
    }

    @Test func aDeviceThatIsDownHasItsReason() {
        #expect(self.findings(.client).map(\.status) == [.ok])
        #expect(self.findings(.client) { $0.routes = [self.row("nodes", nil, .refused, "full")] }.blames(.nodes, .fault, "full"))
        #expect(
            self.findings(.client) { $0.routes[1] = self.row("r", "tunnel", .offline, "no link") }.blames(
                .nodes, .fault, "no link"))
        #expect(self.findings(.client) { $0.routes = [] }.blames(.nodes, .fault, "restart"))
        #expect(self.findings(.client) { ($0.routes, $0.absence) = ([], "stopped") }.map(\.status) == [.skipped])
        #expect(self.findings(.client) { $0 = .init(absence: "stopped", hasTUN: false) }.blames(.nodes, .fault, "modprobe tun"))
    }

    @Test func sideEffectsWarnAndWhatIsOutOfReachIsAFault() {
        func with(_ row: RouteRow) -> [Finding] { self.findings(.server) { $0.routes.append(row) } }
        #expect(with(self.row("10.0.0.11", "tunnel", .ok, "hidden")).blames(.nodes, .warning, "10.0.0.11", "hidden"))
        #expect(with(self.row("9100/tcp", "filter", .refused, "allow_ports")).blames(.nodes, .warning, "9100/tcp"))
        #expect(with(self.row("10.0.0.1", nil, .refused, "gateway")).blames(.nodes, .fault, "gateway"))
        #expect(with(self.row("198.19.0.8", "client w2", .offline, "not linked")).blames(.nodes, .warning, "w2"))
        #expect(with(self.row("198.19.0.8", "client w2", .ok, "InternalIP")).blames(.nodes, .fault, "join --node-network on w2"))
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
