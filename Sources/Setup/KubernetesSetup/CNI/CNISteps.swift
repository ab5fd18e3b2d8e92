import Addresses
import Netlink
import Provisioning
import Support

/// Recognises the cluster's CNI, and offers the setting that it needs. Planning only reads.
struct CNISteps: Sendable {
    let kubectl: Kubectl

    private static let rolloutTimeout = Duration.seconds(180)

    /// The CNI's steps run first, because Calico may adopt the device if that exists before Calico has its setting.
    /// - Parameter isNew: the cluster has no node network yet, and gets none that would cut off its workers' pods.
    func setUp(nodeCIDR: CIDR, isNew: Bool) async throws -> ExtraSteps {
        let (cni, calico) = try await self.recognise()
        if isNew, case .outOfReach(let reason) = cni.reach { throw SetupError(.configuration, String(reason.dropLast())) }
        // Only warnings depend on it, and a large cluster's list may exceed the limit of kubectl's output.
        let nodes = try? await self.kubectl.get(KubernetesObject.List.self, "nodes")
        let review = ClusterReview(nodes: nodes?.items ?? [], cni: cni, nodeCIDR: nodeCIDR)
        var steps = ExtraSteps(warnings: cni.warnings + review.warnings)
        let summary = "make \(cni.name) use each Node's InternalIP"
        guard let setting = cni.setting else {
            guard cni != .unknown, cni != .missing, review.flannelMismatch == nil else { return steps }
            // An earlier run may have been interrupted while it waited.
            steps.first = [.task(summary) { try await self.waitForOwnPod(of: calico) }]
            return steps
        }
        let apply = Step.task(summary) {
            try await self.kubectl.patch(setting.object, in: setting.namespace, type: setting.patchType, with: setting.patch)
            _ = try await self.waitForOwnPod(of: calico)
            return .done
        }
        let object = setting.object + (setting.namespace.map { " in \($0)" } ?? "")
        var details = ["\(cni.name) must send from each Node's InternalIP. This change to \(object) restarts its pods:"]
        details += setting.lines.map { "  \(PrintableText.clean($0, limit: 300))" }
        details.append("If Helm or another tool manages it, make the change there too.")
        if calico != nil {
            details.append(
                "Without it, Calico may move to gotunnel0 and cut off this Node's pods. To apply it yourself first, press Ctrl-C."
            )
        }
        steps.first = [
            .offer(
                apply, question: "Change \(cni.name)?", details: details.joined(separator: "\n"),
                otherwise: "declined; pods on workers are out of reach until it has that setting")
        ]
        return steps
    }

    /// For a cluster that gets the egress selector only because nobody could be asked for the mode.
    func recommendation() async -> [String] {
        // A recommendation is no reason to fail.
        guard let cni = try? await self.recognise().cni, cni.hasOverlay else { return [] }
        return [
            "\(cni.name) has an overlay, so --node-network is the recommended mode. Without it the apiserver is restarted, and "
                + "pods on workers cannot reach pods in other networks; see \"Choose a mode\" in docs/reference/kubernetes.md."
        ]
    }

    /// From version 3.32 on, Calico may keep its objects in the second API group.
    private func calicoObjects(_ resource: String) async -> [CalicoObject] {
        for group in ["crd.projectcalico.org", "projectcalico.org"] {
            // A cluster has one of the groups or, with Calico's etcd datastore, neither.
            if let list = try? await self.kubectl.get(CalicoObject.List.self, "\(resource).\(group)"), !list.items.isEmpty {
                return list.items
            }
        }
        return []
    }

    /// Also returns the DaemonSet if the CNI is Calico. Canal has both containers, and its overlay is flannel's.
    func recognise() async throws -> (cni: CNI, calico: Workload?) { try await self.recognise(among: self.kubectl.daemonSets()) }

    func recognise(among daemonSets: [Workload]) async throws -> (cni: CNI, calico: Workload?) {
        func find(_ container: String) -> Workload? { daemonSets.first { $0.container(container) != nil } }
        if let flannel = find(CNI.flannelContainer) {
            let data = try await self.configMap(flannel.configMap(ofVolume: "flannel-cfg") ?? "kube-flannel-cfg", of: flannel)
            return (.flannel(flannel, configuration: data["net-conf.json"]), nil)
        }
        if let calico = find(CNI.calicoContainer) {
            var installation: CalicoObject?
            if let name = CNI.installation(of: calico) {
                installation = try await self.kubectl.get(CalicoObject.self, "installation.operator.tigera.io/\(name)")
            }
            var cni: CNI = .calico(calico, installation: installation, pools: await self.calicoObjects("ippools"))
            let felix: [CalicoObject] = await self.calicoObjects("felixconfigurations")
            cni.checkCalicosEBPF(calico, installation: installation, felix: felix)
            cni.checkCalicosPorts(calico, felix: felix)
            return (cni, calico)
        }
        if let cilium = find(CNI.ciliumContainer) {
            let configuration: [String: String] = try await self.configMap("cilium-config", of: cilium)
            // Only a warning depends on it.
            let uplink: Interface? = MachineNetworks.defaultInterface.flatMap { try? Interface.named($0) }
            return (.cilium(configuration: configuration, uplinkMTU: uplink?.mtu ?? CNI.deviceMTU), nil)
        }
        if let cni = find(CNI.kubeRouterContainer).map(CNI.kubeRouter), cni != .unknown { return (cni, nil) }
        let nodes = try await self.kubectl.controlPlaneNodes()
        func flannels(_ key: String) -> String? {
            nodes.lazy.compactMap { $0.metadata.annotations?["flannel.alpha.coreos.com/\(key)"] }.first
        }
        if let type = flannels("backend-type") {
            return (.flannel(backend: .init(type: type), hasIPv6: flannels("public-ipv6") != nil), nil)
        }
        let isMissing = nodes.contains {
            ($0.status?.conditions ?? []).compactMap(\.message).contains { $0.contains("NetworkPluginNotReady") }
        }
        let isEmptyCluster: Bool = nodes.isEmpty && daemonSets.isEmpty
        return (isMissing || isEmptyCluster ? .missing : .unknown, nil)
    }

    func configMap(_ name: String, of daemonSet: Workload) async throws -> [String: String] {
        try await self.kubectl.get(KubernetesObject.self, "configmap/\(name)", "--namespace=\(daemonSet.metadata.namespace)")?
            .data ?? [:]
    }

    /// Only this machine's pod matters. The whole rollout may never finish while a worker is out of reach.
    private func waitForOwnPod(of calico: Workload?) async throws -> Outcome {
        guard let namespace = calico?.metadata.namespace else { return .unchanged }
        let deadline = ContinuousClock.now + Self.rolloutTimeout
        while true {
            let pods = try await self.kubectl.get(
                Workload.List.self, "pods", "--namespace=\(namespace)", "--selector=k8s-app=calico-node")
            let outdated = pods?.items.first { pod in
                pod.metadata.deletionTimestamp == nil && !CNI.usesNodeAddress(calico: pod)
                    && pod.status?.hostIP.flatMap { IPAddress($0) }.map(MachineNetworks.isOwn) == true
            }
            guard let name = outdated?.metadata.name else { return .unchanged }
            guard ContinuousClock.now < deadline else {
                throw SetupError(
                    .temporary,
                    "Calico's pod on this Node still has the old setting; "
                        + "run kubectl delete pod --namespace \(namespace) \(name), then repeat this command")
            }
            try await Task.sleep(for: .seconds(1))
        }
    }
}
