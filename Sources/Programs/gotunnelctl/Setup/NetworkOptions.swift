import Addresses
import ArgumentParser
import Enrolment
import KubernetesSetup
import Provisioning
import Settings

/// The options of `init` and `join` that choose how a Kubernetes cluster uses the tunnel.
struct NetworkOptions: ParsableArguments {
    @Flag(
        inversion: .prefixedNo,
        help:
            "Give each worker an address that every Node reaches, for a CNI with an overlay. By default as before, or as on the inviting controller."
    )
    var nodeNetwork: Bool?

    @Option(
        help: ArgumentHelp(
            "On a controller: where node addresses come from; by default \(NodeNetworkSettings.defaultCIDR).", valueName: "cidr"))
    var nodeCidr: String?

    @Flag(
        inversion: .prefixedNo,
        help:
            "Carry traffic between pods in different networks, for a CNI without an overlay. By default as before, or as on the inviting controller."
    )
    var podNetwork: Bool?

    @Flag(
        inversion: .prefixedNo,
        help:
            "On a controller with the node network: add or remove the apiserver's egress selector, which restarts the apiserver.")
    var egress: Bool?

    var isEmpty: Bool { nodeNetwork == nil && nodeCidr == nil && podNetwork == nil && egress == nil }

    func request() throws -> ModeRequest {
        let range: CIDR? = try nodeCidr.map { try Rule.nodeCIDR.read($0, of: "--node-cidr") }
        return ModeRequest(podNetwork: podNetwork, nodeNetwork: nodeNetwork, egress: egress, nodeCIDR: range)
    }
}

extension ModeRequest {
    /// The mode, with what a controller's networks need to know of the cluster.
    func resolve(for existing: Installation, invitation: Invitation? = nil) async throws -> KubernetesMode {
        var mode = try mode(for: existing, invitation: invitation)
        if existing.role == .server, mode.podNetwork != nil, existing.record?.podNetwork == nil, mode.apiserver == nil {
            mode.podNetwork = .init(clusterCIDRs: try await PodNetworkSteps.clusterCIDRs(on: existing.machine))
        }
        if existing.role == .server { try await ClusterAccess.complete(&mode, for: existing) }
        return mode
    }
}
