import AdminModel
import Kubernetes
import Settings
import Synchronization
import Testing
import TunnelWire

@testable import Doctor

@Suite struct KubernetesDiagnosisTests {
    private static let socket = "/run/egress.sock"

    private struct Facts {
        var egress: EgressFacts
        var cluster: ClusterFacts
    }

    /// Nodes `w0`, `w1` and so on.
    private func controller(
        _ outcomes: [TLSOutcome?] = [], daemon: DaemonFacts = server(), _ change: (inout Facts) -> Void = { _ in }
    ) throws -> [Finding] {
        let yaml = "server: {token: \(String(repeating: "0123456789abcdef", count: 4)), egress: {socket: \(Self.socket)}}"
        let settings = try SettingsLoader.check(text: yaml, name: "", in: .current(environment: [:]))
        let egress = EgressFacts(
            listeners: settings.server?.egress?.listeners,
            apiserver: .init(selector: .socket(Self.socket, isVisible: true, isOurs: true), userID: 0, dialsByName: true))
        let cluster = ClusterFacts(
            access: .nodes(outcomes.indices.map { Node(name: "w\($0)") }),
            kubelets: outcomes.enumerated().map { .init(node: "w\($0)", target: "w\($0):10250", outcome: $1) })
        var facts = Facts(egress: egress, cluster: cluster)
        change(&facts)
        facts.cluster.isDirect = facts.egress.isDirect
        return EgressDiagnosis.findings(facts.egress, daemon: daemon) + ClusterDiagnosis.findings(facts.cluster, daemon: daemon)
    }

    @Test func theApiserverMustUseThisSocket() throws {
        func findings(_ selector: ApiserverFacts.Selector) throws -> [Finding] {
            try self.controller { $0.egress.apiserver?.selector = selector }
        }
        #expect(try Set(self.controller().map(\.status)) == [.ok])
        #expect(try findings(.unset).blames(.egress, .fault, "--egress-selector-config-file"))
        #expect(try findings(.unusable(file: "/e.yaml")).blames(.egress, .fault, "/e.yaml"))
        #expect(try findings(.socket(Self.socket, isVisible: false, isOurs: false)).blames(.egress, .fault, "mount"))
        #expect(try findings(.socket("/other", isVisible: true, isOurs: false)).blames(.egress, .fault, "udsName"))
        #expect(try self.controller { $0.egress.apiserver?.userID = 7 }.blames(.egress, .fault, "allow_uids"))
    }

    @Test func theNodeNetworkNeedsNoEgress() throws {
        func findings(
            _ outcome: TLSOutcome = .connected(names: []), selector: ApiserverFacts.Selector = .unset, byName: Bool = false
        ) throws -> [Finding] {
            try self.controller([outcome]) {
                ($0.egress.listeners, $0.egress.hasNodeNetwork, $0.egress.apiserver) = (
                    nil, true, .init(selector: selector, userID: 0, dialsByName: byName)
                )
            }
        }
        #expect(try findings().problems.isEmpty && findings()[.kubelet][0].says(.ok, "at their InternalIP"))
        #expect(try findings(.unreachable("timed out")).blames(.kubelet, .fault, "doctor on w0"))
        #expect(try findings(byName: true).blames(.egress, .warning, "InternalIP first"))
        let leftover = ApiserverFacts.Selector.socket("/run/gotunnel-egress/egress.sock", isVisible: false, isOurs: false)
        #expect(try findings(selector: leftover).blames(.egress, .fault, "has no egress"))
    }

    @Test func flagsAreReadInBothSpellings() {
        #expect(ApiserverFlags(["/bin/kube-apiserver", "--a=1", "--ab=2"])?["a"] == "1")
        #expect(ApiserverFlags(["/bin/kube-apiserver", "--a=1", "--a", "2"])?["a"] == "2")
        #expect(ApiserverFlags(["/bin/kube-apiserver"])?["a"] == nil)
    }

    @Test func kubeletsAreSkippedWithTheReason() throws {
        let unauthorized = try self.controller { $0.cluster.access = .failed(APIError(status: 401, "Unauthorized")) }
        #expect(unauthorized.blames(.kubernetes, .fault, "renew") && unauthorized[.kubelet].map(\.status) == [.skipped])
        let closed = try self.controller { ($0.egress.obstacle, $0.cluster.access) = (.notListening, .nodes([Node(name: "w0")])) }
        #expect(closed.blames(.egress, .fault, "nothing listens") && closed[.kubelet].map(\.status) == [.skipped])
        #expect(try self.controller(daemon: daemon(.stopped))[.kubelet].contains { $0.says(.skipped, "not running") })
    }

    @Test func eachKubeletFailureHasItsRemedy() throws {
        func findings(_ outcome: TLSOutcome) throws -> [Finding] { try self.controller([.connected(names: ["w0"]), outcome]) }
        #expect(try findings(.connected(names: ["unrelated"])).problems.isEmpty)
        #expect(try findings(.connected(names: ["w0@1", "w0"])).blames(.kubelet, .fault, "kubelet of w0 answers"))
        #expect(try findings(.rejected(ConnectError(503, "offline"))).blames(.kubelet, .fault, "doctor on w1"))
        #expect(try findings(.rejected(ConnectError(504, "the server: timed out"))).blames(.kubelet, .fault, "to tunnel it"))
        #expect(try findings(.handshakeFailed("alert")).blames(.kubelet, .fault, "serving certificate"))
    }

    @Test func thousandsOfNodesTakeAFewLines() throws {
        let outcomes: [TLSOutcome?] = [.connected(names: []), .rejected(ConnectError(503, "offline")), nil]
        let findings = try self.controller((0..<6_000).map { outcomes[$0 % 3] })[.kubelet]
        try #require(findings.count == 13)
        #expect(findings[0].says(.ok, "2000 of 6000") && findings[11].says(.fault, "1990 more"))
        #expect(findings[12].says(.skipped, "2000 Nodes"))
    }

    @Test func probesAreBoundedAndKeepTheirOrder() async {
        let running = Mutex((now: 0, most: 0))
        let results = await Array(0..<500).concurrentMap(width: 4) { number in
            running.withLock { $0 = ($0.now + 1, max($0.most, $0.now + 1)) }
            await Task.yield()
            running.withLock { $0.now -= 1 }
            return number
        }
        #expect(results == Array(0..<500) && running.withLock { $0.most } <= 4)
    }

    @Test func podNetwork() {
        func findings(
            _ routes: RouteRow..., unroutable: Set<String> = [], handshake: TLSOutcome = .connected(names: [])
        ) -> [Finding] {
            PodNetworkDiagnosis.findings(
                .routes(routes, unroutable: unroutable, kubelets: ["192.168.1.10:10250": handshake]), mark: 0x1000)
        }
        let own = RouteRow(destination: "10.244.0.0/24", kind: .podNetwork, via: .local)
        let pods = RouteRow(destination: "10.244.1.0/24", kind: .podNetwork, via: .node("w1"))
        let kubelet = RouteRow(destination: "192.168.1.10:10250", kind: .podNetwork, via: .node("w1"))
        let offline = RouteRow(destination: "10.244.2.0/24", kind: .podNetwork, state: .offline, reason: "cannot install")
        let none = RouteRow(destination: "pods", kind: .podNetwork, state: .offline, reason: "no server has pod_network")
        #expect(findings(own, pods, kubelet).map { $0.says(.ok, "1 Node ") } == [true])
        #expect(findings(own, pods, offline).blames(.pods, .warning, "cannot install"))
        #expect(findings(own, pods, unroutable: [pods.destination]).blames(.pods, .warning, "default route"))
        #expect(findings(kubelet, handshake: .unreachable("timed out")).blames(.pods, .fault, "meta mark & 0x1000"))
        #expect(findings(kubelet, handshake: .handshakeFailed("reset")).blames(.pods, .fault, "on that Node"))
        #expect(findings(none).blames(.pods, .warning, "no server has pod_network"))
        #expect(PodNetworkDiagnosis.findings(.unsupported("nft_tproxy is missing"), mark: 1).blames(.pods, .fault, "nft_tproxy"))
    }

    @Test func interception() throws {
        func findings(_ addresses: (ApiserverStatus, TLSOutcome)...) throws -> [Finding] {
            let facts = WorkerFacts(
                interception: .addresses(addresses), kubelet: try address("127.0.0.1:10250"),
                kubeletOutcome: .connected(names: []))
            return WorkerDiagnosis.findings(facts, mark: 0x1000)
        }
        let route = ApiserverStatus(addr: "10.0.0.11:6443", way: .intercepted)
        let refused = ApiserverStatus(addr: "api:6443", way: .skipped, problem: "does not resolve")
        #expect(try Set(findings((route, .connected(names: []))).map(\.status)) == [.ok])
        #expect(try findings().blames(.interception, .fault, "server.kubernetes"))
        #expect(try findings((route, .unreachable("timed out"))).blames(.interception, .fault, "meta mark & 0x1000"))
        #expect(try findings((route, .handshakeFailed("reset"))).blames(.interception, .fault, "on the servers"))
        #expect(try findings((refused, .unreachable(""))).blames(.interception, .fault, "does not resolve"))
        #expect(try findings((refused, .connected(names: []))).blames(.interception, .warning))
    }
}
