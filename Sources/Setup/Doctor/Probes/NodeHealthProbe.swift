import Addresses
import AdminModel
import Kubernetes
import Netlink
import Synchronization
import TunnelWire

/// Tries each Node's address and pods from a controller.
struct NodeHealthProbe: Sendable {
    let cluster: ClusterFacts
    let network: NodeNetworkFacts
    let scope: NodeScope
    let timeout: Duration
    /// The name of the one Node to try.
    var only: String?

    private static let concurrentNodes: Int = 64
    /// A NetworkPolicy may also isolate the pod that asks.
    private static let sourcePods: Int = 2

    /// If there are too many, those whose kubelet does not answer come first, and then the workers. Sorted by name.
    var selection: [NodeHealth] {
        let kubelets = Dictionary(self.cluster.kubelets.map { ($0.node, $0.outcome) }) { $1 }
        let ipv4: [NodeAddressStatus] = self.network.others.filter { !$0.ipv6 }
        let byWorker: [String?: [NodeAddressStatus]] = Dictionary(grouping: ipv4, by: \.worker)
        let unowned: [String?: [NodeAddressStatus]] = Dictionary(
            grouping: ipv4.filter { $0.problem?.kind == .outOfReach }, by: \.address)
        let all: [NodeHealth] = self.cluster.nodes.map { node in
            let route: NodeAddressStatus? =
                byWorker[node.name]?.first ?? unowned[node.internalIPv4?.description]?.first
            return NodeHealth(node: node, route: route, kubelet: kubelets[node.name] ?? nil)
        }
        if let only {
            return all.filter { $0.node.name == only }.map { health in
                var health: NodeHealth = health
                health.isAskedToo = true
                return health
            }
        }
        guard !self.scope.isComplete else { return all }
        let rank = { (health: NodeHealth) -> Int in !health.hasKubelet ? 0 : health.route != nil ? 1 : 2 }
        return all.sorted { rank($0) < rank($1) }.prefix(NodeScope.limit).sorted { $0.node.name < $1.node.name }
    }

    func facts() async -> [NodeHealth] {
        let selection = self.selection
        let pods: [PodNamespace?] = Array(PodNamespace.all().prefix(Self.sourcePods))
        let done = Mutex(0)
        let routes: [String: NodeAddressStatus] = Dictionary(self.network.others.map { ($0.address, $0) }) { first, _ in first }
        return await selection.concurrentMap(width: Self.concurrentNodes) { known in
            let health = await self.examine(known, from: pods.isEmpty ? [nil] : pods, routes: routes)
            done.withLock { count in
                count += 1
                self.scope.progress(count, selection.count)
            }
            return health
        }
    }

    /// - Parameter routes: by address.
    private func examine(
        _ known: NodeHealth, from sources: [PodNamespace?], routes: [String: NodeAddressStatus]
    ) async -> NodeHealth {
        guard let address = known.node.internalIPv4 else { return known }
        let probe = PathProbe(timeout: self.timeout)
        // Without IPv6 between Nodes, an overlay may still carry that of the pods.
        let ipv6: IPAddress? = self.network.address?.ipv6 == nil ? nil : known.node.internalIPv6
        async let echo = probe.echo(address)
        async let ipv6Echo = [ipv6].compactMap(\.self).concurrentMap { await probe.echo($0) }
        let attempts = await (self.cluster.pods[known.node.name] ?? []).concurrentMap { target -> WorkloadFacts.Attempt in
            let outcomes: [Probe.Outcome] = await sources.concurrentMap { await probe.connect(to: target, from: $0) }
            let best: Probe.Outcome =
                outcomes.first { $0.result == .answered } ?? outcomes.first { $0.failure == nil } ?? outcomes[0]
            return .init(target: target, failure: best.failure, isRefused: best.result == .refused)
        }
        var health = known
        health.sourcePod = sources[0]
        health.pods = attempts.filter { $0.target.address?.isIPv6 == false }
        health.ipv6.pods = attempts.filter { $0.target.address?.isIPv6 ?? false }
        let own: [String] = [known.node.internalIPv6, address.node?.uniqueLocal.ip].compactMap { $0?.description }
        health.ipv6.route = own.lazy.compactMap { routes[$0] }.first
        // The way to a pod on this Node has no overlay, so its MTU may be larger than the pod's.
        if !MachineNetworks.isOwn(address), let pod = health.reachedPod?.address { health.podEcho = await probe.echo(pod) }
        health.echo = await echo
        health.ipv6.echo = await ipv6Echo.first ?? .untried
        return health
    }
}
