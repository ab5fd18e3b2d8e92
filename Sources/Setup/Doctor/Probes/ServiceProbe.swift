import Addresses
import AdminModel
import Kubernetes
import PacketTrace
import Support

/// Has each Node use the Services that its pods need. The machine itself calls, because a NetworkPolicy may hold any pod back.
struct ServiceProbe: Sendable {
    let fleet: Fleet
    /// The one in which pods look for Services; nil if it is unknown.
    let domain: String?
    let timeout: Duration

    /// A NetworkPolicy may close one.
    private static let candidates: Int = 2
    /// By then every kube-proxy has a new Service's rules.
    private static let settlingMilliseconds: Int64 = 30_000

    /// From a pod on this Node, or else from the file of kubeadm's kubelet.
    static func domain(of pod: PodNamespace?) -> String? {
        pod?.domain
            ?? MachineProbe.text(of: "/var/lib/kubelet/config.yaml")?.firstMatch(of: /(?m)^clusterDomain: ([a-z0-9.-]{1,200})$/)
            .map {
                String($0.1)
            }
    }

    /// A failure counts only if it repeats, and no change of its Service explains it: in a busy cluster, pods come and go.
    func uses(
        by nodes: [NodeHealth], of services: [SampleService], rereading: PresentEndpoints.Reader
    ) async -> [ServiceUse] {
        let first: [ServiceUse] = await self.run(Self.plan(for: nodes, among: services, now: .now()))
        guard ServiceDiagnosis.findings(first).contains(where: { $0.status == .fault || $0.status == .warning }) else {
            return first
        }
        func hasFailed(_ use: ServiceUse) -> Bool { !use.hasArrived && use.outcome.result != .untried }
        let second: [ServiceUse] = await self.run(Array(Dictionary(grouping: first.filter(hasFailed), by: \.node).values))
        let present: [String: SampleService] = Dictionary((await rereading()?.services ?? services).map { ($0.name, $0) }) { $1 }
        return first.filter { !hasFailed($0) } + second.map { $0.judged(by: present[$0.service.name]) }
    }

    /// Takes time in proportion to the Nodes plus the Services.
    static func plan(for nodes: [NodeHealth], among services: [SampleService], now: Timestamp) -> [[ServiceUse]] {
        // What does not answer this controller is reported as that, and not once more for each Node.
        let reached = Set<HostPort>(nodes.flatMap(\.pods).filter { $0.failure == nil }.map(\.target))
        let refusing = Set<HostPort>(nodes.flatMap(\.pods).filter(\.isRefused).map(\.target))
        let broken = Set<String>(nodes.filter { $0.reachedPod == nil || $0.agent == .isolated }.map(\.node.name))
        let settledBefore: String = "\(Timestamp(milliseconds: now.milliseconds - Self.settlingMilliseconds))"
        let settled: [SampleService] = services.filter { $0.created < settledBefore && !$0.endpoints.isEmpty }
        let working: [SampleService] = settled.filter {
            $0.nodes.isDisjoint(with: broken) && $0.endpoints.contains(where: reached.contains)
        }
        // The cluster's own Services come first, because they do not mind a connection without a request.
        let ranked: [SampleService] = working.filter(\.isSystems) + working.filter { !$0.isSystems }
        let byNode: [String?: [SampleService]] = Dictionary(grouping: ranked.filter { $0.nodes.count == 1 }, by: \.nodes.first)
        let dns: SampleService? = settled.first(where: \.isDNS)
        let apiserver: SampleService? = settled.first { $0.name == KubernetesView.apiserverService }
        let newest: SampleService? = settled.filter { $0 != apiserver }.max { $0.created < $1.created }
        return nodes.filter { $0.node.isReady && !NodeHealthDiagnosis.isOutOfReach($0) }.compactMap { health in
            let name: String = health.node.name
            let sender: String? = if case .daemon(let daemon) = health.agent { daemon } else { nil }
            guard sender != nil || health.agent == .thisMachine else { return nil }
            let chosen: [(ServiceUse.Purpose, [SampleService?])] = [
                // A worker's client takes the connections to the apiserver, and its own diagnosis tries them.
                (.dns, [dns]), (.apiserver, health.route == nil ? [apiserver] : []), (.newest, [newest]),
                (.local, Array(byNode[name, default: []].prefix(Self.candidates))),
                (.distant, Array(ranked.lazy.filter { !$0.nodes.contains(name) }.prefix(Self.candidates))),
            ]
            return chosen.flatMap { purpose, services in
                services.compactMap(\.self).map { service in
                    var use = ServiceUse(purpose: purpose, service: service, node: name, sender: sender)
                    use.expectsRefusal = purpose != .dns && service.endpoints.contains(where: refusing.contains)
                    return use
                }
            }
        }
    }

    private func run(_ plan: [[ServiceUse]]) async -> [ServiceUse] {
        let deadline: ContinuousClock.Instant = .now + self.timeout * 12
        let tried: [[ServiceUse]] = await plan.concurrentMap(width: 32) { uses in
            let probes: [Probe] = uses.compactMap(\.probe)
            var outcomes: [Probe.Outcome] = probes.map { _ in Probe.Outcome(.untried, "time ran out") }
            if let sender = uses.first?.sender {
                var inquiry = Inquiry(.use, probes, milliseconds: Int(self.timeout.wholeMilliseconds))
                inquiry.domain = self.domain
                if .now < deadline { outcomes = await self.fleet.outcomes(of: inquiry, on: sender) }
            } else {
                let call = ServiceCall(by: ProbeSender(timeout: self.timeout), as: .server, domain: self.domain)
                outcomes = await probes.concurrentMap { await call.outcome(of: $0) }
            }
            return zip(uses, outcomes).map { use, outcome in
                var use: ServiceUse = use
                use.outcome = outcome
                return use
            }
        }
        return Array(tried.joined())
    }
}
