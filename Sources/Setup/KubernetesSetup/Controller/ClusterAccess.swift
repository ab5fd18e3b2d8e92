import Addresses
import FoundationEssentials
import Netlink
import Provisioning
import Settings
import Support

/// This machine's way to administer its cluster: kubeadm's files, or a kubeconfig that the operator has named.
package struct ClusterAccess: Sendable {
    /// How long `init` and `join` wait for an apiserver that may be restarting.
    package static let restartTimeout: Duration = .seconds(120)

    let machine: Machine
    let kubectl: Kubectl
    /// Nil without kubeadm.
    let plane: ControlPlane?

    /// Nil if it has neither.
    init?(_ machine: Machine, apiserver: SetupRecord.Apiserver?) throws {
        self.machine = machine
        if let apiserver, let kubeconfig = apiserver.kubeconfig {
            self.kubectl = Kubectl(machine, address: apiserver.address, kubeconfig: kubeconfig)
            self.plane = nil
        } else {
            guard let plane = try ControlPlane(machine) else { return nil }
            self.kubectl = plane.kubectl
            self.plane = plane
        }
    }

    /// A controller that has joined has no kubeconfig in its record, but k3s and RKE2 write one on each server.
    init?(ofController existing: Installation) throws {
        var apiserver: SetupRecord.Apiserver? = existing.record?.apiserver
        if let file = Self.kubeconfigOfDistribution(for: existing) { apiserver?.kubeconfig = file }
        try self.init(existing.machine, apiserver: apiserver)
    }

    var credential: ServerCredential { ServerCredential(machine: self.machine, kubectl: self.kubectl) }

    /// For a repeated `init`, which a playbook may run while the apiserver restarts. The next request reports a lasting failure.
    /// - Parameter onWaiting: gets kubectl's error, once.
    package static func waitOutRestart(
        on machine: Machine, apiserver: SetupRecord.Apiserver?, onWaiting: (String) -> Void
    ) async throws {
        let path: String = "/api/v1/namespaces/kube-system"
        guard let kubectl = try ClusterAccess(machine, apiserver: apiserver)?.kubectl,
            let failure = await kubectl.failure(toGet: path)
        else { return }
        onWaiting(failure)
        let deadline: ContinuousClock.Instant = .now + Self.restartTimeout
        while .now < deadline, await kubectl.failure(toGet: path) != nil { try await Task.sleep(for: .seconds(1)) }
    }

    /// Returns the administrator's kubeconfig of k3s or RKE2, unless the machine has kubeadm's files or was given another.
    static func kubeconfigOfDistribution(for existing: Installation) -> String? {
        let machine: Machine = existing.machine
        guard existing.record?.apiserver?.kubeconfig == nil, !machine.hasFile(ApiserverManifest.title) else { return nil }
        return Distribution.allCases.compactMap(\.adminKubeconfig).first(where: machine.hasFile).map { machine.path($0) }
    }

    /// Returns the administrator's kubeconfig that a command uses without `--kubeconfig`; nil for kubeadm's.
    package static func usualKubeconfig(for existing: Installation) -> String? {
        existing.record?.apiserver?.kubeconfig ?? Self.kubeconfigOfDistribution(for: existing)
    }

    /// The apiserver behind `--kubeconfig`. Loopback is preferred, because further controllers inherit the address, and each
    /// should use its own apiserver.
    package static func apiserver(of file: String, for existing: Installation) async throws -> SetupRecord.Apiserver {
        let path = URL(filePath: file).absoluteURL.standardized.path
        guard let earlier = existing.record?.apiserver, earlier.kubeconfig == path else {
            return try await Self.apiserver(at: path, on: existing.machine)
        }
        // `--bind-address` may have moved it. One that is merely down keeps its address.
        if await Kubectl(existing.machine, address: earlier.address, kubeconfig: path).isReady() { return earlier }
        let found: SetupRecord.Apiserver = try await Self.apiserver(at: path, on: existing.machine)
        return await Kubectl(existing.machine, address: found.address, kubeconfig: path).isReady() ? found : earlier
    }

    private static func apiserver(at path: String, on machine: Machine) async throws -> SetupRecord.Apiserver {
        do { _ = try SystemFiles().read(path, limit: 64 << 20) } catch {
            throw SetupError(
                .usage,
                "--kubeconfig \(PrintableText.clean(path)) cannot be read: \(error); "
                    + "name the kubeconfig of a cluster administrator"
            )
        }
        let url = try await Kubectl.clusterField("server", in: path)
        guard let named = Self.address(in: url) else {
            throw SetupError(
                .configuration,
                "\(path) names the server \"\(PrintableText.clean(url, limit: 200))\"; it must be https://HOST or https://HOST:PORT"
            )
        }
        guard let local = HostPort(host: .address(.loopback), port: named.port), local != named,
            await Kubectl(machine, address: "\(local)", kubeconfig: path).isReady()
        else { return .init(address: named, kubeconfig: path) }
        return .init(address: local, kubeconfig: path)
    }

    static func address(in url: String) -> HostPort? {
        url.wholeMatch(of: /https:\/\/([^\/]+)\/?/).flatMap { HostPort(String($0.1)) ?? HostPort("\($0.1):443") }
    }

    /// Adds what a controller's node network needs to know of the cluster: its distribution's ports, and its CNI's pools. A list
    /// that only the operator has written stays as it is.
    package static func complete(_ mode: inout KubernetesMode, for existing: Installation) async throws {
        guard var network = mode.nodeNetwork, let cluster = try ClusterAccess(existing.machine, apiserver: mode.apiserver) else {
            return
        }
        let ports: [String] = try await cluster.distribution()?.controllerPorts ?? []
        if !network.allowedPorts.isEmpty || existing.editedKubernetes?.nodeNetwork.allowedPorts.isEmpty != false {
            network.allowedPorts += ports.filter { !network.allowedPorts.contains($0) }
        }
        var pools: [CIDR] = try await CNISteps(kubectl: cluster.kubectl).recognise().cni.pools
        if pools.isEmpty, cluster.plane == nil {
            pools = try await cluster.kubectl.controlPlaneNodes().lazy.compactMap(\.podRangesOfDistribution).first ?? []
        }
        if !pools.isEmpty, network.pools != nil || existing.editedKubernetes?.clusterCIDRs.isEmpty != false {
            network.pools = pools.map(\.description)
        }
        mode.nodeNetwork = network
    }

    func distribution() async throws -> Distribution? {
        guard self.plane == nil else { return nil }
        let kubelets = try await self.kubectl.controlPlaneNodes().compactMap { $0.status?.nodeInfo?.kubeletVersion }
        let apiserver = try await self.kubectl.run("get", "--raw=/version")
        return Distribution(signs: [apiserver] + kubelets + [self.kubectl.kubeconfig])
    }

    /// Nil if the apiserver is on this machine.
    var distantApiserver: HostPort? {
        guard self.plane == nil, let apiserver = Self.address(in: self.kubectl.server) else { return nil }
        return apiserver.address.map(MachineNetworks.isOwn) ?? false ? nil : apiserver
    }

    /// What will not work with the kubeconfig that the operator has named.
    func warnings() async throws -> [String] {
        guard self.plane == nil else { return [] }
        var warnings: [String] = []
        if try await Kubectl.clusterField("insecure-skip-tls-verify", in: self.kubectl.kubeconfig) == "true" {
            warnings.append(
                "\(self.kubectl.kubeconfig) has insecure-skip-tls-verify, but the server always verifies the apiserver. "
                    + "Replace that key with the cluster's certificate-authority.")
        }
        if let apiserver = self.distantApiserver {
            warnings.append(
                "The apiserver at \(apiserver) seems to be on another machine. Unless that runs gotunnel-server, it needs a route to "
                    + "node_cidr through this one, or kubectl logs, exec and webhooks will not reach workers. A managed apiserver "
                    + "may not allow that.")
        }
        return warnings
    }

    /// Throws for a cluster without IPv4, whose Nodes could not have a node address.
    func expectIPv4() async throws {
        let nodes: [KubernetesObject] = try await self.kubectl.controlPlaneNodes()
        let kinds: [(name: String, addresses: [IPAddress])] = [
            ("InternalIPs", nodes.flatMap(\.internalIPs)), ("podCIDRs", nodes.flatMap(\.podCIDRs).map(\.network)),
        ]
        guard let kind = kinds.first(where: { !$0.addresses.isEmpty && $0.addresses.allSatisfy(\.isIPv6) }) else { return }
        throw SetupError(
            .configuration,
            "the controllers have only IPv6 \(kind.name), but the node network needs a cluster with IPv4 or dual stack; the "
                + "workers' own networks need no IPv4. Make the cluster dual stack, or use --no-node-network")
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

extension KubernetesObject {
    /// On a server of k3s or RKE2: the ranges of all pods, by the arguments that its Node shows. Nil unless they have its podCIDRs.
    var podRangesOfDistribution: [CIDR]? {
        guard let text = Distribution.allCases.lazy.compactMap({ self.metadata.annotations?["\($0).io/node-args"] }).first,
            // Any text can stand in an annotation.
            let words = try? JSONDecoder().decode([String].self, from: Data(text.utf8))
        else { return nil }
        let given: [String] = zip(words, words.dropFirst()).filter { $0.0 == "--cluster-cidr" }.map(\.1)
        let ranges: [CIDR] = (given.isEmpty ? ["10.42.0.0/16"] : given).flatMap { $0.split(separator: ",") }
            .compactMap { CIDR(String($0)) }
        let hasOwnParts: Bool = self.podCIDRs.allSatisfy { part in ranges.contains { $0.contains(part) } }
        return hasOwnParts && !self.podCIDRs.isEmpty ? ranges : nil
    }
}
