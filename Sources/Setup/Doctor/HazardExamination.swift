import AdminModel
import Kubernetes
import KubernetesSetup
import Provisioning
import Settings
import Support

/// Repeats what `init` and `join` have said of other software, for as long as it holds.
struct HazardExamination: Sendable {
    private let existing: Installation
    private let timeout: Duration

    /// Nil unless `init` or `join` has set this configuration up with the node network.
    init?(_ role: Role, configuration path: String, timeout: Duration) throws {
        guard let machine = Machine(withConfiguration: path, of: role),
            case let existing = try Installation.inspect(role, on: machine),
            existing.record?.nodeNetwork != nil
        else { return nil }
        self.existing = existing
        self.timeout = timeout
    }

    func controllerFindings() async -> [Finding] {
        guard let mode = self.existing.record?.mode else { return [] }
        // kubectl has timeouts of its own, which are longer.
        let result: ControllerHazards.Search? = await withTaskGroup(of: ControllerHazards.Search?.self) { tasks in
            defer { tasks.cancelAll() }
            tasks.addTask { await ControllerHazards(self.existing, mode: mode).search() }
            tasks.addTask {
                await Task.pause(for: self.timeout * 6)
                return nil
            }
            return await tasks.next() ?? nil
        }
        var findings: [Finding] = (result?.found ?? []).map { Finding(.kubernetes, $0) }
        if let obstacle = result?.obstacle { findings.append(Finding(.kubernetes, .fault, String(obstacle.dropLast()))) }
        guard !(result?.isComplete ?? false) else { return findings }
        let reason: String =
            result == nil ? "kubectl has not finished in time" : "kubectl has failed, or printed more than 16 MiB"
        return findings + [Finding(.kubernetes, .skipped, "what a distant Node breaks was not checked: \(reason)")]
    }

    func pulseFindings(_ cluster: ClusterFacts) async -> [Finding] {
        let ready = Set<String>(cluster.nodes.filter(\.isReady).map(\.name))
        guard !ready.isEmpty else { return [] }
        let subject = "the cluster's pods and leaders"
        do {
            return try await ClusterPulse.read(self.existing).map { PulseDiagnosis.findings($0, ready: ready) }
                ?? [Finding(.kubernetes, .skipped, "\(subject) need an administrator's kubeconfig")]
        } catch {
            return [Finding(.kubernetes, without: subject, error)]
        }
    }

    /// Has the apiserver itself reach kubelets that have answered this machine.
    func kubeletFindings(_ cluster: ClusterFacts, limit: Int) async -> [Finding] {
        let answering: [Node] = cluster.nodesWithKubelet
        let names: [String] = (answering.filter { !$0.isControlPlane } + answering.filter(\.isControlPlane)).prefix(limit).map(
            \.name)
        guard !names.isEmpty else { return [] }
        guard let access = await KubeletAccess(self.existing) else {
            return [Finding(.kubelet, .skipped, "the way through the apiserver needs an administrator's kubeconfig")]
        }
        let deadline: ContinuousClock.Instant = .now + self.timeout * 12
        let tried: [(name: String, failure: Finding?)] = await names.concurrentMap(width: 4) { name -> (String, Finding?)? in
            .now < deadline ? (name, await Self.failure(ofKubelet: name, access)) : nil
        }.compactMap(\.self)
        let failures: [Finding] = tried.compactMap(\.failure)
        let passed = Finding(
            .kubelet, .ok, "the apiserver reaches the kubelet of \(PrintableText.list(tried.map(\.name), limit: 5))")
        let rest = Finding(
            .kubelet, .skipped, "time ran out before the apiserver called \(counted(names.count - tried.count, "kubelet"))",
            remedy: "raise --timeout")
        return failures.limited().orIfEmpty(passed) + (tried.count < names.count ? [rest] : [])
    }

    private static func failure(ofKubelet name: String, _ access: KubeletAccess) async -> Finding? {
        if let failure = await access.failure(toReach: name) {
            return Finding(
                .kubelet, .fault, about: name, "answers this machine, but not the apiserver: \(failure)",
                remedy: "look at the apiserver's proxy and egress selector, and begin its --kubelet-preferred-address-types with "
                    + "InternalIP")
        }
        return await access.runtimeFailure(of: name).map {
            Finding(
                .kubelet, .fault, about: name, "answers, but cannot list its containers: \($0)",
                remedy: "the tunnel works, so look at the container runtime there, such as containerd")
        }
    }

    func workerFindings(_ daemon: DaemonFacts) async -> [Finding] {
        // The check `daemon` reports a client that does not answer, and `nodes` one that is too old. An ordinary Node's kubelet is
        // none of gotunnel's business.
        guard self.existing.record?.nodeIP == nil, let status = daemon.client,
            let agent = try? NodeAgent(on: self.existing.machine, status: status)
        else { return [] }
        let address: Finding? = agent.addressProblem.map {
            Finding(.kubelet, .fault, about: $0.unit, $0.message, remedy: "run gotunnelctl join --node-network")
        }
        return [address, agent.proxyHazard.map { Finding(.kubelet, $0) }].compactMap(\.self)
    }
}

extension Finding {
    fileprivate init(_ check: Check, _ hazard: Hazard) {
        self.init(check, .warning, about: hazard.subject, hazard.message, remedy: hazard.remedy)
    }
}
