import Daemon
import Kubernetes
import Logging
import NIOCore
import Observability
import ServerFiles
import Settings
import StateFiles
import Support

/// Runs the watch of `server.kubernetes` and keeps the tunnelled Nodes on disk.
struct KubernetesSync: Sendable {
    let table: ClusterMap
    let metrics: EgressMetrics
    let logger: Logger
    private let errorLog = OncePer(interval: .seconds(60))
    /// As last given to the writer; nil if there is no readable file.
    private let tunnelled: Live<Set<String>?>
    private let writer: StateWriter

    init(table: ClusterMap, metrics: EgressMetrics, stateDirectory: String, logger: Logger) {
        self.table = table
        self.metrics = metrics
        self.logger = logger
        let file = TunnelledNodesFile(directory: stateDirectory)
        // `table` has refused an invalid file before.
        let tunnelled = Live<Set<String>?>(try? file.load())
        self.tunnelled = tunnelled
        self.writer = StateWriter("the tunnelled nodes", logger: logger) { try file.save(tunnelled.current ?? []) }
    }

    /// - Parameter limit: in seconds.
    func close(within limit: Double?) async { await self.writer.close(within: limit) }

    /// The map for these settings. Throws if the kubeconfig or the state file is invalid; writes nothing.
    static func table(for settings: ServerSettings, _ configEnvironment: ConfigEnvironment, logger: Logger) throws -> ClusterMap {
        guard let kubernetes = settings.kubernetes, let watcher = try settings.kubernetesWatcher(in: configEnvironment) else {
            return ClusterMap(logger: logger)
        }
        return ClusterMap(
            watcher: watcher, tunnelled: try TunnelledNodesFile(directory: settings.stateDirectory).load(),
            pods: kubernetes.hasPodNetwork ? PodTable(clusterCIDRs: kubernetes.clusterCIDRs) : nil,
            nodes: kubernetes.nodeNetwork.isEnabled ? NodeDirectory() : nil, logger: logger)
    }

    /// Runs until it is cancelled.
    /// - Parameter onChange: called when the information announced to nodes' clients may have changed.
    func run(group: any EventLoopGroup, onChange: @escaping @Sendable () -> Void) async {
        guard let watcher = self.table.watcher else { return }
        await withDiscardingTaskGroup { tasks in
            tasks.addTask { await watcher.run(group: group) { self.handle($0) } }
            tasks.addTask { await self.followChanges(onChange) }
        }
    }

    private func handle(_ event: KubernetesWatcher.Event) {
        self.table.signal.notify()
        switch event {
        case .loaded(let resource, let count):
            self.logger.info("Kubernetes objects are loaded", metadata: ["resource": "\(resource)", "count": "\(count)"])
        case .nodesOrApiserverChanged: self.table.changes.continuation.yield()
        case .servicesChanged: self.table.nodes?.changes.continuation.yield()
        case .recovered(let resource):
            self.logger.notice("Kubernetes watch has recovered", metadata: ["resource": "\(resource)"])
        case .failed(let resource, let error):
            self.metrics.countAPIError()
            guard let suppressed = self.errorLog.admit(kind: "\(error.status ?? 0)", source: resource) else { return }
            var metadata: Logger.Metadata = [
                "resource": "\(resource)", "reason": "\(PrintableText.clean("\(error)", limit: 400))",
                "suppressed": "\(suppressed)",
            ]
            if error.status == 401 { metadata["mend"] = "renew the credentials in server.kubernetes.kubeconfig" }
            if error.status == 403 { metadata["mend"] = "apply rbac.yaml, see docs/reference/kubernetes.md" }
            self.logger.warning("cannot list or watch Kubernetes; the last view stays in use", metadata: metadata)
        }
    }

    /// A burst of changes is handled as one.
    private func followChanges(_ onChange: () -> Void) async {
        for await _ in self.table.changes.stream {
            onChange()
            self.table.signal.notify()
            let nodes: Set<String> = self.table.pruneTunnelled()
            if nodes != self.tunnelled.current {
                self.tunnelled.replace(with: nodes)
                self.writer.schedule()
            }
            guard await Task.pause(for: .milliseconds(100)) else { return }
        }
    }
}
