import Addresses
import Support

/// MetalLB's `L2Advertisement`, or a `CiliumL2AnnouncementPolicy`.
struct AnnouncementPolicy: Decodable {
    struct List: Decodable {
        let items: [AnnouncementPolicy]
    }

    struct Metadata: Decodable {
        let name: String
        let namespace: String?
    }

    struct Spec: Decodable {
        /// MetalLB's.
        let nodeSelectors: [NodeSelector]?
        /// Cilium's.
        let nodeSelector: NodeSelector?
    }

    let metadata: Metadata
    let spec: Spec?
}

/// Finds the programs that elect a Node to answer ARP for an address in the controllers' LAN, and could elect a worker. None of them
/// looks at a Node's networks, so such an address goes dead. Pure.
struct Announcements {
    typealias Labels = [String: String]

    /// The non-worker Nodes, and the workers. While there is no worker, one with a kubelet's usual labels stands for the first.
    private let near: [Labels]
    private let distant: [Labels]

    private static let hostName: String = "kubernetes.io/hostname"
    private static let exclusion: String = "node.kubernetes.io/exclude-from-external-load-balancers"
    private static let namesShown: Int = 12

    init(nodes: [KubernetesObject], nodeCIDR: CIDR) {
        func labels(ofWorkers: Bool) -> [Labels] {
            nodes.filter { ($0.internalIPv4.map(nodeCIDR.contains) ?? false) == ofWorkers }.map { node in
                [Self.hostName: node.metadata.name ?? ""].merging(node.metadata.labels ?? [:]) { $1 }
            }
        }
        let workers: [Labels] = labels(ofWorkers: true)
        self.near = labels(ofWorkers: false)
        self.distant =
            workers.isEmpty ? [["kubernetes.io/os": "linux", "kubernetes.io/arch": "amd64", Self.hostName: ""]] : workers
    }

    func metalLB(speaker: Workload, advertisements: [AnnouncementPolicy]) -> [Hazard] {
        let flags: [String] = speaker.container(Workload.metalLBContainer)?.args ?? []
        let honoursExclusion: Bool = !flags.contains { $0 == "--ignore-exclude-lb" || $0 == "--ignore-exclude-lb=true" }
        return advertisements.compactMap { policy in
            let namespace: String = policy.metadata.namespace ?? speaker.metadata.namespace
            return self.hazard(
                "MetalLB's L2Advertisement \(policy.metadata.name)",
                object: "l2advertisement/\(policy.metadata.name) -n \(namespace)",
                selects: { labels in
                    let isExcluded: Bool = honoursExclusion && labels[Self.exclusion] != nil
                    return !isExcluded && speaker.runs(on: labels) && (policy.spec?.nodeSelectors ?? []).select(labels)
                },
                patch: { #"{"nodeSelectors":[{"matchExpressions":[\#($0)]}]}"# })
        }
    }

    func cilium(_ policies: [AnnouncementPolicy]) -> [Hazard] {
        policies.compactMap { policy in
            self.hazard(
                "Cilium's L2 announcement policy \(policy.metadata.name)",
                object: "ciliuml2announcementpolicy/\(policy.metadata.name)",
                selects: { policy.spec?.nodeSelector?.matches($0) ?? true },
                patch: { #"{"nodeSelector":{"matchLabels":null,"matchExpressions":[\#($0)]}}"# })
        }
    }

    /// Every pod of it stands for election.
    func kubeVIP(_ daemonSet: Workload) -> Hazard? {
        guard let container = daemonSet.container(Workload.kubeVIPContainer) else { return nil }
        let hasFlag: Bool = (container.args ?? []).contains { $0 == "--arp" || $0 == "--arp=true" }
        guard container["vip_arp"]?.value.map({ ["true", "1"].contains($0.lowercased()) }) ?? hasFlag else { return nil }
        return self.hazard(
            "kube-vip", object: "daemonset/\(daemonSet.metadata.name) -n \(daemonSet.metadata.namespace)",
            selects: daemonSet.runs,
            patch: { requirement in
                let terms = #"{"nodeSelectorTerms":[{"matchExpressions":[\#(requirement)]}]}"#
                return
                    #"{"template":{"spec":{"affinity":{"nodeAffinity":{"requiredDuringSchedulingIgnoredDuringExecution":\#(terms)}}}}}"#
            })
    }

    /// An election among workers alone is meant for their own LAN. The remedy names the Nodes that stand today, because the label
    /// of the control plane would not do: kubeadm excludes those Nodes from MetalLB's election.
    /// - Parameter patch: makes the object's `spec` from a requirement on Nodes.
    private func hazard(_ subject: String, object: String, selects: (Labels) -> Bool, patch: (String) -> String) -> Hazard? {
        let names: [String] = self.near.filter(selects).compactMap { $0[Self.hostName] }.sorted()
        guard !names.isEmpty, self.distant.contains(where: selects) else { return nil }
        let values: [String] = names.count > Self.namesShown ? ["NODE", "..."] : names
        let list: String = values.map { "\"\(PrintableText.clean($0, limit: 63))\"" }.joined(separator: ",")
        let requirement = #"{"key":"\#(Self.hostName)","operator":"In","values":[\#(list)]}"#
        return Hazard(
            subject: subject,
            message: "can elect a Node in another network to announce an address, which then goes dead",
            remedy: "limit it to the Nodes in the network of its addresses; if that is the controllers' LAN, run "
                + #"kubectl patch \#(object) --type=merge -p '{"spec":\#(patch(requirement))}'"#)
    }
}
