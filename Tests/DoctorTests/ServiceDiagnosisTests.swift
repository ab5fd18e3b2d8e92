import Addresses
import AdminModel
import Kubernetes
import Support
import Testing

@testable import Doctor

@Suite struct ServiceDiagnosisTests {
    private static func place(_ text: String) -> HostPort { HostPort(text) ?? Self.place("0.0.0.0:1") }

    private static let dns = SampleService(
        name: "kube-system/kube-dns", address: place("10.96.0.10:53"), endpoints: [place("10.244.0.2:53")], nodes: ["c1"])
    private static let web = SampleService(
        name: "default/web", address: place("10.96.0.50:80"), endpoints: [place("10.244.1.2:80")], nodes: ["w1"],
        created: "2026-01-01T00:00:00Z")

    private static func node(_ name: String, _ number: UInt32, pod: String?, isReady: Bool = true) -> NodeHealth {
        var node = Node(name: name, addresses: [.address(IPAddress(ipv4: 0xC613_0000 + number))])
        node.isReady = isReady
        return NodeHealth(
            node: node, agent: name == "c1" ? .thisMachine : .daemon(name), echo: .answered(size: 1_500),
            pods: pod.map { [.init(target: Self.place($0))] } ?? [])
    }

    private let uses: [ServiceUse] = ServiceProbe.plan(
        for: [
            Self.node("c1", 1, pod: "10.244.0.2:53"), Self.node("w1", 2, pod: "10.244.1.2:80"), Self.node("w2", 3, pod: nil),
            Self.node("w3", 4, pod: nil, isReady: false),
        ], among: [Self.web, Self.dns], now: .now()
    ).flatMap(\.self)

    private func findings(_ outcome: (ServiceUse) -> Probe.Outcome?) -> [Finding] {
        ServiceDiagnosis.findings(
            self.uses.map { use in
                var use = use
                use.outcome = outcome(use) ?? Probe.Outcome(.answered)
                return use
            })
    }

    @Test func eachReadyNodeTriesWhatItCan() {
        let tried = Dictionary(grouping: self.uses, by: \.node).mapValues {
            $0.map { "\($0.purpose) \($0.service.address.port)" }
        }
        #expect(tried["w1"] == ["dns 53", "newest 80", "local 80", "distant 53"])
        #expect(tried["w2"] == ["dns 53", "newest 80", "distant 53", "distant 80"])
        #expect(tried["w3"] == nil)
        #expect(self.findings { _ in nil }.map(\.status) == [.ok])
    }

    @Test func nodesWithoutRulesShareOneLineThatNamesKubeProxy() throws {
        let problems = self.findings { $0.node == "c1" ? nil : Probe.Outcome(.untranslated) }.filter { $0.status != .ok }
        #expect(problems.map(\.subject) == ["w1, w2"])
        #expect(problems.first?.status == .fault && problems.first?.remedy?.contains("kube-proxy") == true)
    }

    @Test(
        arguments: [("10.244.1.9:80", "kube-proxy", .fault), ("10.244.1.2:80", "CNI", .warning)]
            as [(String, String, Finding.Status)])
    func theEndpointTellsStaleRulesFromABrokenPath(endpoint: String, layer: String, status: Finding.Status) throws {
        var silence = Probe.Outcome(.failed, "no answer in time")
        silence.endpoint = endpoint
        let problem = try #require(self.findings { $0.node == "w1" && $0.service == Self.web ? silence : nil }.last)
        #expect(problem.status == status && problem.remedy?.contains(layer) == true)
    }

    @Test(arguments: [(true, Finding.Status.warning), (false, .skipped)])
    func aMissingDNSIsMissedOnlyWherePodsUseIt(isInUse: Bool, status: Finding.Status) {
        let cluster = ClusterFacts(access: .nodes([Self.node("c1", 1, pod: nil).node]), services: [Self.web])
        #expect(ServiceDiagnosis.dns(in: cluster, isInUse: isInUse, as: .fault).map(\.status) == [status])
    }

    @Test(
        arguments: [
            (.untranslated, ["10.244.0.2:53", "10.244.0.3:53"], .fault), (.failed, [], .fault),
            (.failed, ["10.244.0.3:53"], .skipped),
        ] as [(Probe.Outcome.Result, [String], Finding.Status)])
    func aChangeDuringTheRunHidesOnlyWhatItExplains(result: Probe.Outcome.Result, ready: [String], status: Finding.Status) {
        var present = Self.dns
        present.endpoints = Set(ready.map(Self.place))
        let use = ServiceUse(purpose: .dns, service: Self.dns, node: "w1", outcome: Probe.Outcome(result))
        #expect(ServiceDiagnosis.findings([use.judged(by: present)]).map(\.status) == [status])
    }

    @Test func oneClosedServiceOfTwoIsNoFinding() {
        let found = self.findings { $0.node == "w2" && $0.service == Self.web ? Probe.Outcome(.failed) : nil }
        #expect(found.map(\.status) == [.ok])
    }

    @Test func aNodeThatCannotBeAskedIsNotCountedAsWell() {
        let found = self.findings { $0.node == "w2" ? Probe.Outcome(.untried, "it is older") : nil }
        #expect(found.map(\.status) == [.ok, .skipped] && found[0].message.hasPrefix("2 of 3 Nodes"))
    }

    @Test(
        arguments: [
            (.absent, true, [.fault]), (.absent, false, []), (.hung, true, [.fault]), (.behind, true, [.fault]),
            (.healthy, true, [.ok]),
        ] as [(KubeProxyFacts.State, Bool, [Finding.Status])])
    func kubeProxyIsMissedOnlyWhereItHasRun(state: KubeProxyFacts.State, hasRules: Bool, statuses: [Finding.Status]) {
        #expect(KubeProxyFacts(state: state, hasRules: hasRules).findings.map(\.status) == statuses)
    }
}
