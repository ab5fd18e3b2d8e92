import Addresses
import AdminModel
import Kubernetes
import Synchronization

/// How many Nodes `doctor` tries on a controller with the node network.
package struct NodeScope: Sendable {
    let isComplete: Bool
    let progress: @Sendable (_ done: Int, _ total: Int) -> Void

    /// Unless it is complete.
    static let limit: Int = 20

    package init(isComplete: Bool, progress: @escaping @Sendable (_ done: Int, _ total: Int) -> Void) {
        self.isComplete = isComplete
        self.progress = progress
    }
}

/// Tries each Node's address and pods from a controller.
struct NodeHealthProbe: Sendable {
    let cluster: EgressFacts
    /// The server's rows of the node network.
    let routes: [RouteRow]
    let scope: NodeScope
    let timeout: Duration

    private static let concurrentNodes: Int = 64
    /// A NetworkPolicy may also isolate the pod that asks.
    private static let sourcePods: Int = 2

    /// If there are too many, those whose kubelet does not answer come first, and then the workers. Sorted by name.
    var selection: [NodeHealth] {
        let kubelets = Dictionary(self.cluster.kubelets.map { ($0.node, $0.outcome) }) { $1 }
        let routes = Dictionary(self.routes.map { ($0.via, $0) }) { $1 }
        let all = self.cluster.nodes.map {
            NodeHealth(node: $0, route: routes["client \($0.name)"], kubelet: kubelets[$0.name] ?? nil)
        }
        guard !self.scope.isComplete else { return all }
        let rank = { (health: NodeHealth) -> Int in !health.hasKubelet ? 0 : health.route != nil ? 1 : 2 }
        return all.sorted { rank($0) < rank($1) }.prefix(NodeScope.limit).sorted { $0.node.name < $1.node.name }
    }

    func facts() async -> [NodeHealth] {
        let selection = self.selection
        let pods: [PodNamespace?] = Array(PodNamespace.all().prefix(Self.sourcePods))
        let done = Mutex(0)
        return await selection.concurrentMap(width: Self.concurrentNodes) { known in
            let health = await self.examine(known, from: pods.isEmpty ? [nil] : pods)
            done.withLock { count in
                count += 1
                self.scope.progress(count, selection.count)
            }
            return health
        }
    }

    private func examine(_ known: NodeHealth, from sources: [PodNamespace?]) async -> NodeHealth {
        guard let address = known.node.internalIPv4 else { return known }
        let probe = PathProbe(timeout: self.timeout)
        async let echo = probe.echo(address)
        var health = known
        let targets = (self.cluster.pods[known.node.name] ?? []).filter { $0.address?.isIPv6 == false }
        health.pods = await targets.concurrentMap { target -> WorkloadFacts.Attempt in
            let failures: [String?] = await sources.concurrentMap { await probe.failure(toReach: target, from: $0) }
            return .init(target: target, failure: failures.contains(nil) ? nil : failures[0])
        }
        health.echo = await echo
        return health
    }
}
