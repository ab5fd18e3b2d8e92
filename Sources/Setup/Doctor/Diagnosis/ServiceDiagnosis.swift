import Addresses
import AdminModel
import Kubernetes
import Support

/// Says which Nodes cannot use the cluster's Services, and which layer is next. Nodes with the same failure share a line. Pure.
enum ServiceDiagnosis {
    private struct Problem: Hashable {
        var status: Finding.Status
        var message: String
        var remedy: String?
    }

    static let kubeProxyRemedy = "the tunnel works, so look at kube-proxy there: restart its pod, or with k3s or RKE2 the agent"
    private static let dnsRemedy = "look at the pods of cluster DNS: kubectl -n kube-system get pods -l k8s-app=kube-dns -o wide"

    /// What the Services themselves show. Before a Node is Ready, no DNS is expected.
    /// - Parameter isInUse: a pod or the kubelet here is set up for it. A cluster may also do without.
    static func dns(in cluster: ClusterFacts, isInUse: Bool, as status: Finding.Status) -> [Finding] {
        guard cluster.nodes.contains(where: \.isReady) else { return [] }
        let services: [SampleService] = cluster.services.filter(\.isDNS)
        guard let first = services.first else {
            return [
                Finding(
                    .workloads, isInUse ? .warning : .skipped, about: "cluster DNS", "no Service in kube-system has port 53",
                    remedy: "unless pods use another name server, install CoreDNS")
            ]
        }
        guard services.allSatisfy(\.endpoints.isEmpty) else { return [] }
        return [Finding(.workloads, status, about: "cluster DNS", "\(first.name) has no ready pod", remedy: Self.dnsRemedy)]
    }

    static func findings(_ uses: [ServiceUse]) -> [Finding] {
        let byNode: [String: [ServiceUse]] = Dictionary(grouping: uses, by: \.node)
        var problems: [Problem: [ServiceUse]] = [:]
        var wellCount: Int = 0
        let hasDNS: Bool = uses.contains { $0.purpose == .dns && $0.hasArrived }
        for (_, own) in byNode.sorted(by: { $0.key < $1.key }) {
            let found: [(Problem, ServiceUse)] = Self.problems(of: own, hasDNS: hasDNS)
            for (problem, use) in found { problems[problem, default: []].append(use) }
            if found.isEmpty { wellCount += 1 }
        }
        let findings: [Finding] = problems.sorted { $0.key.message < $1.key.message }.map { problem, uses in
            let nodes: String = PrintableText.list(uses.map(\.node), limit: 10)
            return Finding(.workloads, problem.status, about: nodes, problem.message, remedy: problem.remedy).with(
                problem.status == .skipped || problem.remedy == Self.kubeProxyRemedy ? nil : Self.lead(of: uses[0]))
        }
        let purposes: String = ServiceUse.Purpose.allCases.filter { purpose in
            purpose != .newest && uses.contains { $0.purpose == purpose }
        }.map(Self.name).joined(separator: ", ")
        let summary = Finding(.workloads, .ok, "\(wellCount) of \(counted(byNode.count, "Node")) reach \(purposes)")
        return (wellCount > 0 && !purposes.isEmpty ? [summary] : []) + findings.limited()
    }

    /// kube-proxy's failure explains all others of that Node.
    /// - Parameter hasDNS: some Node gets an answer from it.
    private static func problems(of uses: [ServiceUse], hasDNS: Bool) -> [(Problem, ServiceUse)] {
        if uses.allSatisfy({ $0.outcome.result == .untried }) {
            let reason: String = uses[0].outcome.reason ?? ""
            return [(Problem(status: .skipped, message: "its Services were not tried: \(reason)"), uses[0])]
        }
        for use in uses {
            guard let message = Self.proxyFailure(use) else { continue }
            return [(Problem(status: .fault, message: message, remedy: Self.kubeProxyRemedy), use)]
        }
        return [ServiceUse.Purpose.dns, .apiserver, .local, .distant].compactMap { purpose in
            let planned: [ServiceUse] = uses.filter { $0.purpose == purpose }
            let tried: [ServiceUse] = planned.filter { $0.outcome.result != .untried }
            if tried.isEmpty, let first = planned.first {
                let message = "\(Self.name(of: purpose)) was not tried: \(first.outcome.reason ?? "")"
                return (Problem(status: .skipped, message: message), first)
            }
            guard let first = tried.first, !tried.contains(where: \.hasArrived) else { return nil }
            let message =
                "does not reach \(Self.name(of: purpose)), \(first.service.name) at \(first.service.address): "
                + (first.outcome.reason ?? "")
            // A NetworkPolicy may close a Service to other Nodes.
            let status: Finding.Status = purpose == .dns || purpose == .apiserver ? .fault : .warning
            return (Problem(status: status, message: message, remedy: Self.remedy(for: purpose, hasDNS: hasDNS)), first)
        }
    }

    private static func proxyFailure(_ use: ServiceUse) -> String? {
        let service = "the Service \(use.service.name) at \(use.service.address)"
        if use.outcome.result == .untranslated { return "no rule there leads \(service) to a pod, or another drops it at once" }
        guard use.outcome.result == .failed, let endpoint = use.endpoint, !use.service.endpoints.contains(endpoint) else {
            return nil
        }
        return "its rules lead \(service) to \(endpoint), which is not among its ready endpoints"
    }

    private static func name(of purpose: ServiceUse.Purpose) -> String {
        switch purpose {
        case .dns: "cluster DNS"
        case .apiserver: "the apiserver"
        case .local: "a Service on the same Node"
        case .distant, .newest: "a Service on another Node"
        }
    }

    private static func remedy(for purpose: ServiceUse.Purpose, hasDNS: Bool) -> String {
        switch purpose {
        case .dns where hasDNS: "the tunnel works and other Nodes reach it, so look at the CNI and the firewall there"
        case .dns: "the tunnel works, so \(Self.dnsRemedy), and at their logs and their Corefile"
        case .apiserver: "look at the controllers' apiservers, and at the firewalls on the way"
        case .local:
            "unless a NetworkPolicy explains it, look at the CNI there, and at the sysctl net.bridge.bridge-nf-call-iptables"
        case .distant, .newest: "the tunnel works, so unless a NetworkPolicy explains it, look at the CNI there"
        }
    }

    /// Another machine traces only connections, and only to the endpoint.
    private static func lead(of use: ServiceUse) -> Lead? {
        guard use.outcome.result == .failed, let endpoint = use.endpoint else { return nil }
        var lead = Lead(to: endpoint, from: use.sender.map { .machine($0) } ?? .thisMachine)
        if use.service.nodes.count == 1 { lead?.receiver = use.service.nodes.first }
        lead?.mayMeetPolicy = use.purpose != .apiserver
        return lead
    }
}
