import Addresses
import AdminClient
import Kubernetes
import Provisioning
import Settings

/// Looks for hazards on a controller with the node network, and in its cluster. It only reads, and skips what it cannot read.
package struct ControllerHazards: Sendable {
    private let machine: Machine
    private let mode: KubernetesMode
    private let nodeCIDR: CIDR

    package init(_ existing: Installation, mode: KubernetesMode) {
        var mode: KubernetesMode = mode
        // A controller that has joined has no kubeconfig in its record, but k3s and RKE2 write one on each server.
        if let file = ClusterAccess.kubeconfigOfDistribution(for: existing) { mode.apiserver?.kubeconfig = file }
        self.machine = existing.machine
        self.mode = mode
        self.nodeCIDR = mode.nodeNetwork?.cidr.flatMap { CIDR($0) } ?? NodeNetworkSettings.defaultCIDR
    }

    package struct Search: Sendable {
        package var found: [Hazard] = []
        /// Why the CNI does not reach pods on workers, and the remedy.
        package var obstacle: String?
        /// False if kubectl has failed to list the Nodes or the DaemonSets, or to read the CNI's settings.
        package var isComplete: Bool = true
    }

    package func find() async -> [Hazard] { await self.search().found }

    package func search() async -> Search {
        guard self.mode.nodeNetwork != nil else { return Search() }
        guard let cluster = try? ClusterAccess(self.machine, apiserver: self.mode.apiserver) else {
            return Search(found: self.proxies)
        }
        async let listedNodes: [KubernetesObject]? =
            try? (await cluster.kubectl.get(KubernetesObject.List.self, "nodes")?.items ?? [])
        let listedSets: [Workload]? = try? await cluster.kubectl.daemonSets()
        let daemonSets: [Workload] = listedSets ?? []
        let nodes: [KubernetesObject] = await listedNodes ?? []
        async let announcements: [Hazard] = self.announcements(by: daemonSets, on: nodes, cluster.kubectl)
        let cni: CNI? = try? await CNISteps(kubectl: cluster.kubectl).recognise(among: daemonSets).cni
        let refused: [Hazard] = await self.refused((cni?.neededPorts ?? []) + Self.registryMirrors(on: nodes))
        let hasNodes: Bool = await listedNodes != nil
        let obstacle: String? = if case .outOfReach(let reason)? = cni?.reach { reason } else { nil }
        return Search(
            found: await self.proxies + refused + announcements, obstacle: obstacle,
            isComplete: hasNodes && listedSets != nil && cni != nil)
    }

    /// With the egress selector, the apiserver asks for kubelets by name, and `EgressSteps` warns of that.
    private var proxies: [Hazard] {
        guard !self.mode.hasEgress else { return [] }
        // kubeadm's manifest counts also if the operator has named a kubeconfig.
        if let text = try? self.machine.text(at: ApiserverManifest.title), let manifest = try? ApiserverManifest(text) {
            return [manifest.proxy?.hazard(ofApiserverIn: ApiserverManifest.title, nodeCIDR: self.nodeCIDR)].compactMap(\.self)
        }
        let servers: [SystemdService] = Distribution.allCases.filter(\.hasAgentTunnels).compactMap {
            $0.service(running: "server", on: self.machine)
        }
        guard servers.isEmpty else {
            return servers.compactMap { ProxyEnvironment($0.environment)?.hazard(of: $0.name, destinations: [self.nodeCIDR]) }
        }
        let apiserver: RunningProcess? = RunningProcess.all.first { ApiserverFlags($0.command) != nil }
        let proxy: ProxyEnvironment? = apiserver.flatMap { ProxyEnvironment($0.environment, place: "its environment") }
        return [proxy?.hazard(ofRunningApiserverFor: self.nodeCIDR)].compactMap(\.self)
    }

    /// Only the cluster settings count, because the workers need the ports too.
    private func refused(_ needs: [NeededPorts]) async -> [Hazard] {
        guard !needs.isEmpty else { return [] }
        // Before `init`, no server answers and nothing is admitted.
        let text: String? = try? await AdminClient(socket: self.machine.adminSocket(of: .server)).settings().text
        let admitted: [PortRange] = text.flatMap { try? SharedSettings(parsing: $0, name: "settings").nodePorts } ?? []
        return needs.compactMap { $0.hazard(admitted: admitted) }
    }

    /// Each Node that runs the mirror has a label. The registry itself is at the supervisor's port, which is 6443 with k3s.
    static func registryMirrors(on nodes: [KubernetesObject]) -> [NeededPorts] {
        Distribution.allCases.compactMap { distribution in
            guard nodes.contains(where: { $0.metadata.labels?["p2p.\(distribution).cattle.io/enabled"] == "true" }) else {
                return nil
            }
            let ports: [Int] = [5_001] + distribution.controllerPorts.compactMap { Int($0) }
            return NeededPorts(subject: "\(distribution)'s registry mirror", transport: "TCP", ports: ports, isOverlay: false)
        }
    }

    private func announcements(by daemonSets: [Workload], on nodes: [KubernetesObject], _ kubectl: Kubectl) async -> [Hazard] {
        func policies(_ resource: String) async -> [AnnouncementPolicy] {
            (try? await kubectl.get(AnnouncementPolicy.List.self, resource, "--all-namespaces"))?.items ?? []
        }
        let announcements = Announcements(nodes: nodes, nodeCIDR: self.nodeCIDR)
        var hazards: [Hazard] =
            daemonSets.compactMap(announcements.kubeVIP) + [announcements.serviceLB(among: daemonSets)].compactMap(\.self)
        if let speaker = daemonSets.first(where: { $0.container(Workload.metalLBContainer) != nil }) {
            hazards += announcements.metalLB(speaker: speaker, advertisements: await policies("l2advertisements.metallb.io"))
        }
        if let cilium = daemonSets.first(where: { $0.container(CNI.ciliumContainer) != nil }),
            let configuration = try? await CNISteps(kubectl: kubectl).configMap("cilium-config", of: cilium),
            configuration["enable-l2-announcements"] == "true"
        {
            hazards += announcements.cilium(await policies("ciliuml2announcementpolicies.cilium.io"))
        }
        return hazards
    }
}
