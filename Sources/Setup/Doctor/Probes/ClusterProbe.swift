import Addresses
import Kubernetes
import NIOPosix
import Settings
import Support

/// Reads the cluster with the server's kubeconfig, and reaches each kubelet as the apiserver would.
struct ClusterProbe {
    var settings: ServerSettings
    var environment: ConfigEnvironment
    var timeout: Duration
    /// Otherwise the kubelets get twelve timeouts in all.
    var triesEveryNode: Bool = false
    /// Chooses the Nodes whose kubelet is tried.
    var isWanted: @Sendable (Node) -> Bool = { _ in true }

    private static let concurrentKubelets = 64

    func facts(_ egress: EgressFacts, isRunning: Bool) async -> ClusterFacts {
        var facts = ClusterFacts(isDirect: egress.isDirect)
        guard let kubeconfig = self.settings.kubernetes?.kubeconfig else { return facts }
        // The check `configuration` reports an invalid kubeconfig.
        let watcher = try? KubernetesWatcher(kubeconfig: kubeconfig, files: self.environment.files)
        facts.access = await self.access(watcher)
        facts.pods = watcher?.withView { $0.samplePods } ?? [:]
        facts.services = watcher?.withView { $0.sampleServices } ?? []
        facts.apiservers = watcher?.withView { $0.apiserverAddresses(publicHosts: []) } ?? []
        let socket: String? = egress.obstacle == nil ? egress.listeners?.socket : nil
        guard isRunning, egress.isDirect || socket != nil else { return facts }
        let byName: Bool = !egress.isDirect && (egress.apiserver?.dialsByName ?? true)
        facts.kubelets = await self.kubelets(of: facts.nodes.filter(self.isWanted), socket: socket, byName: byName)
        return facts
    }

    /// Nil if the cluster cannot be read.
    func endpoints() async -> PresentEndpoints? {
        // The check `kubernetes` reports that.
        let watcher: KubernetesWatcher? = self.settings.kubernetes.flatMap { kubernetes in
            try? KubernetesWatcher(kubeconfig: kubernetes.kubeconfig, files: self.environment.files)
        }
        guard case .nodes = await self.access(watcher) else { return nil }
        return watcher?.withView { PresentEndpoints($0) }
    }

    /// Runs the server's own watcher until it has loaded everything, which also tests the permissions.
    private func access(_ watcher: KubernetesWatcher?) async -> ClusterFacts.Access {
        guard let watcher else { return .kubeconfigUnusable }
        let (events, continuation) = AsyncStream.makeStream(of: KubernetesWatcher.Event.self)
        return await withTaskGroup(of: Void.self) { [timeout] tasks in
            defer { tasks.cancelAll() }
            tasks.addTask { await watcher.run(group: MultiThreadedEventLoopGroup.singleton) { continuation.yield($0) } }
            tasks.addTask {
                // A large cluster takes many pages.
                await Task.pause(for: timeout * 6)
                continuation.finish()
            }
            for await event in events {
                if case .failed(_, let error) = event { return .failed(error) }
                guard watcher.withView({ $0.isSynced && $0.clusterInfo.isLoaded }) else { continue }
                return .nodes(watcher.withView { $0.nodes.objects.values.sorted { $0.name < $1.name } })
            }
            return .failed(APIError("no answer in time"))
        }
    }

    /// - Parameter socket: nil to dial each InternalIP.
    private func kubelets(of nodes: [Node], socket: String?, byName: Bool) async -> [ClusterFacts.Kubelet] {
        // Longer than the server waits for an offline Node or a dial, because its answer names the cause.
        let probe = TLSProbe(timeout: self.timeout + max(self.settings.dialTimeout, .seconds(2)))
        let deadline = ContinuousClock.now + self.timeout * 12
        return await nodes.concurrentMap(width: Self.concurrentKubelets) { node in
            let host = (byName ? nil : node.primaryAddress.map(Host.address)) ?? .name(node.name)
            let target = HostPort(host: host, port: node.kubeletPort)
            var kubelet = ClusterFacts.Kubelet(node: node.name, target: target?.description ?? node.name)
            guard self.triesEveryNode || ContinuousClock.now < deadline else { return kubelet }
            if let socket {
                kubelet.outcome = await probe.handshake(with: kubelet.target, throughSocket: socket)
            } else if let target {
                kubelet.outcome = await probe.handshake(with: target)
            }
            return kubelet
        }
    }
}

extension KubernetesView {
    /// By Node, up to three with IPv4 first. They are of different namespaces if possible, because a NetworkPolicy applies to one.
    fileprivate var samplePods: [String: [HostPort]] {
        var candidates: [String: [(rank: Int, pod: HostPort)]] = [:]
        var seen = Set<IPAddress>()
        var counts: [String: Int] = [:]
        for slice in self.slices.objects.values.sorted(by: { $0.key < $1.key }) {
            // The same port as in `sampleServices`, if its Service is known.
            let wanted: String? = self.services.objects[slice.service]?.samplePort?.name
            let port: NamedPort? = slice.ports.first { $0.name == wanted } ?? slice.ports.first
            for endpoint in slice.endpoints where endpoint.isReady {
                guard let node = endpoint.node.flatMap(self.node), !node.addresses.contains(.address(endpoint.address)),
                    let pod = port.flatMap({ HostPort(host: .address(endpoint.address), port: $0.number) }),
                    seen.insert(endpoint.address).inserted
                else { continue }
                let group = "\(node.name) \(slice.key.prefix { $0 != "/" }) \(endpoint.address.isIPv6)"
                counts[group, default: 0] += 1
                candidates[node.name, default: []].append((counts[group, default: 0], pod))
            }
        }
        return candidates.mapValues { pods in
            let ranked: [HostPort] = pods.sorted { $0.rank < $1.rank }.map(\.pod)
            return [false, true].flatMap { isIPv6 in ranked.filter { $0.address?.isIPv6 == isIPv6 }.prefix(3) }
        }
    }
}
