import ArgumentParser
import KubernetesSetup
import Provisioning

/// `--pod-network` and `--no-pod-network` of `init` and `join`.
struct PodNetworkOption: ParsableArguments {
    @Flag(
        inversion: .prefixedNo,
        help: "Carry traffic between pods in different networks. By default as before, or as on the inviting controller.")
    var podNetwork: Bool?

    /// What the machine gets; nil for no pod network.
    /// - Parameter inherited: whether the inviting controller has one.
    func choice(for existing: Installation, inherited: Bool = false) async throws -> SetupRecord.PodNetwork? {
        guard podNetwork ?? existing.hasPodNetwork ?? inherited else { return nil }
        if let earlier = existing.record?.podNetwork { return earlier }
        guard existing.role == .server else { return .init() }
        return .init(clusterCIDRs: try await PodNetworkSteps.clusterCIDRs(on: existing.machine))
    }
}
