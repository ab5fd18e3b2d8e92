import Addresses
import ClusterRecords
import Enrolment
import Settings

/// The options that change a `KubernetesMode`. What they leave open stays as it is, or is as on the inviting controller.
package struct ModeRequest: Sendable, Equatable {
    package var podNetwork: Bool?
    package var nodeNetwork: Bool?
    package var egress: Bool?
    package var nodeCIDR: CIDR?
    package var apiserver: SetupRecord.Apiserver?

    package init(podNetwork: Bool? = nil, nodeNetwork: Bool? = nil, egress: Bool? = nil, nodeCIDR: CIDR? = nil) {
        self.podNetwork = podNetwork
        self.nodeNetwork = nodeNetwork
        self.egress = egress
        self.nodeCIDR = nodeCIDR
    }

    /// One of the options that make no sense without Kubernetes, if any was given.
    package var optionNeedingKubernetes: String? {
        let options = [
            ("--pod-network", podNetwork ?? false), ("--node-network", nodeNetwork ?? false), ("--egress", egress ?? false),
            ("--node-cidr", nodeCIDR != nil),
        ]
        return options.first(where: \.1)?.0
    }

    /// Whether nothing has chosen a controller's mode: no option, no distribution, no earlier run, and no edit of the configuration.
    package func leavesModeOpen(on existing: Installation) -> Bool {
        let namesMode: Bool = wantsNodeNetwork != nil || optionNeedingKubernetes != nil || egress != nil
        let hasMode: Bool = existing.hasKubernetes || existing.editedKubernetes != nil
        return !namesMode && !hasMode
    }

    /// - Parameter invitation: of a join whose answer is yet to come, and may bring the node network's range.
    package func mode(for existing: Installation, invitation: Invitation? = nil) throws(SetupError) -> KubernetesMode {
        let earlier: KubernetesMode? = existing.record.flatMap { $0.kubernetes ? $0.mode : nil }
        var mode = KubernetesMode()
        if Self.isOn(
            requested: podNetwork, installed: existing.hasPodNetwork,
            invited: invitation.map { $0.hasPodNetwork && $0.place.nodeIP == nil })
        {
            mode.podNetwork = earlier?.podNetwork ?? .init()
        }
        if Self.isOn(requested: wantsNodeNetwork, installed: existing.hasNodeNetwork, invited: invitation?.hasNodeNetwork) {
            mode.nodeNetwork = earlier?.nodeNetwork ?? .init()
        }
        guard existing.role == .server else {
            guard egress == nil, nodeCIDR == nil else {
                throw SetupError(.usage, "--node-cidr, --egress and --no-egress are for controllers, and this is a worker")
            }
            return mode
        }
        mode.apiserver = apiserver ?? earlier?.apiserver
        guard mode.nodeNetwork != nil else {
            guard nodeCIDR == nil else { throw SetupError(.usage, "--node-cidr needs --node-network") }
            guard egress != false else {
                throw SetupError(.usage, "--no-egress needs --node-network, or the apiserver would reach no worker")
            }
            return try Self.checked(mode)
        }
        let fallback: CIDR? = invitation == nil ? NodeNetworkSettings.defaultCIDR : nil
        mode.nodeNetwork?.cidr = (nodeCIDR ?? existing.nodeCIDR ?? fallback)?.description
        mode.hasEgress = Self.isOn(requested: egress, installed: earlier?.hasEgress, invited: invitation.map { !$0.lacksEgress })
        return try Self.checked(mode)
    }

    /// A cluster without kubeadm's files can use no other mode.
    private var wantsNodeNetwork: Bool? { nodeNetwork ?? (apiserver == nil ? nil : true) }

    /// The first source that has an answer decides.
    private static func isOn(requested: Bool?, installed: Bool?, invited: Bool?) -> Bool {
        requested ?? installed ?? invited ?? false
    }

    private static func checked(_ mode: KubernetesMode) throws(SetupError) -> KubernetesMode {
        guard mode.apiserver != nil, mode.hasEgress else { return mode }
        throw SetupError(
            .usage,
            "without kubeadm's files the egress selector cannot be set up; "
                + "use --node-network --no-egress, or see \"Without kubeadm\" in docs/reference/egress-routing.md")
    }
}
