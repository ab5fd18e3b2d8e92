import Addresses
import FoundationEssentials
import Provisioning
import Support

/// This machine's way to administer its cluster: kubeadm's files, or a kubeconfig that the operator has named.
package struct ClusterAccess: Sendable {
    let machine: Machine
    let kubectl: Kubectl
    /// Nil without kubeadm.
    let plane: ControlPlane?

    /// Nil if it has neither.
    init?(_ machine: Machine, apiserver: SetupRecord.Apiserver?) throws {
        self.machine = machine
        if let apiserver, let kubeconfig = apiserver.kubeconfig {
            (self.kubectl, self.plane) = (Kubectl(machine, address: apiserver.address, kubeconfig: kubeconfig), nil)
        } else {
            guard let plane = try ControlPlane(machine) else { return nil }
            (self.kubectl, self.plane) = (plane.kubectl, plane)
        }
    }

    var credential: ServerCredential { ServerCredential(machine: self.machine, kubectl: self.kubectl) }

    /// The apiserver behind `--kubeconfig`. Loopback is preferred, because further controllers inherit the address, and each
    /// should use its own apiserver.
    package static func apiserver(of file: String, for existing: Installation) async throws -> SetupRecord.Apiserver {
        let path = URL(filePath: file).absoluteURL.standardized.path
        if let earlier = existing.record?.apiserver, earlier.kubeconfig == path { return earlier }
        guard FileManager.default.isReadableFile(atPath: path) else {
            throw SetupError(.usage, "--kubeconfig \(path) cannot be read; name the kubeconfig of a cluster administrator")
        }
        let view = ["config", "view", "--kubeconfig=\(path)", "--minify", "--output=jsonpath={.clusters[0].cluster.server}"]
        let url = try await Subprocess.output(of: Kubectl.program + view)
        guard let named = Self.address(in: url) else {
            throw SetupError(
                .configuration,
                "\(path) names the server \"\(PrintableText.clean(url, limit: 200))\"; it must be https://HOST or https://HOST:PORT"
            )
        }
        guard let local = HostPort(host: .address(.loopback), port: named.port), local != named,
            await Kubectl(existing.machine, address: "\(local)", kubeconfig: path).isReady()
        else { return .init(address: named, kubeconfig: path) }
        return .init(address: local, kubeconfig: path)
    }

    static func address(in url: String) -> HostPort? {
        url.wholeMatch(of: /https:\/\/([^\/]+)\/?/).flatMap { HostPort(String($0.1)) ?? HostPort("\($0.1):443") }
    }

    /// Throws if the range overlaps those of pods or Services. Without kubeadm, only some are known here; the server sees all.
    func checkOverlap(of range: CIDR) async throws {
        var used: [(name: String, ranges: [CIDR])] = []
        if let configuration = try await self.plane?.configMap.read() {
            used = [("podSubnet", configuration.podSubnets), ("serviceSubnet", configuration.serviceSubnets)]
        } else {
            let pods = try await self.kubectl.controlPlaneNodes().flatMap { $0.spec?.podCIDRs ?? [] }
            // The resource is new in Kubernetes 1.33.
            let services = (try? await self.kubectl.get(KubernetesObject.List.self, "servicecidrs"))?.items.flatMap {
                $0.spec?.cidrs ?? []
            }
            used = [("podCIDR", pods.compactMap { CIDR($0) }), ("Service range", (services ?? []).compactMap { CIDR($0) })]
        }
        for (name, ranges) in used {
            guard let other = ranges.first(where: range.overlaps) else { continue }
            throw SetupError(
                .configuration,
                "the node network \(range) overlaps the cluster's \(name) \(other); choose another node_cidr with --node-cidr")
        }
    }
}
