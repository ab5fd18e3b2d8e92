import Addresses
import NIOCore
import Settings
import Support
import Synchronization

/// Keeps a ``KubernetesView`` in sync with the cluster by driving one ``Reflector`` per collection. While the apiserver is
/// unreachable, the last view stays in use.
package final class KubernetesWatcher: Sendable {
    package enum Event: Sendable {
        /// A whole list was loaded.
        case loaded(resource: String, count: Int)
        /// A Node, an address of the apiserver or ``isLoading`` may have changed.
        case nodesOrApiserverChanged
        /// Another Service or its endpoints have changed.
        case servicesChanged
        case failed(resource: String, APIError)
        /// A watch runs again after a failure.
        case recovered(resource: String)
    }

    private let state = Mutex(KubernetesView())
    private let failedResources = Mutex<Set<String>>([])
    /// Where the kubeconfig's apiserver was found after it had stopped answering at its configured address.
    private let move = Mutex<(configured: HostPort, found: HostPort)?>(nil)
    private let path: String
    private let files: any FileAccess

    /// Throws if the kubeconfig cannot be used.
    package init(kubeconfig path: String, files: any FileAccess) throws(Kubeconfig.Invalid) {
        _ = try Kubeconfig.load(path: path, files: files)
        self.path = path
        self.files = files
    }

    /// `body` runs under the view's lock and must not keep the view: the next change would have to copy all of it.
    package func withView<Value: Sendable>(_ body: (KubernetesView) -> Value) -> Value { self.state.withLock { body($0) } }

    /// Whether the first attempt to list the Nodes or the Services is still in progress.
    package var isLoading: Bool {
        let failed = self.failedResources.withLock { $0 }
        return self.withView {
            (!$0.nodes.isLoaded && !failed.contains(Node.resource))
                || (!$0.services.isLoaded && !failed.contains(KubernetesService.resource))
        }
    }

    /// Runs until it is cancelled.
    package func run(group: any EventLoopGroup, report: @escaping @Sendable (Event) -> Void) async {
        await withDiscardingTaskGroup { tasks in
            tasks.addTask { await self.follow(\.nodes, group, report) { _ in true } }
            tasks.addTask { await self.follow(\.services, group, report) { $0.key == KubernetesView.apiserverService } }
            tasks.addTask { await self.follow(\.slices, group, report) { $0.service == KubernetesView.apiserverService } }
            tasks.addTask { await self.follow(\.clusterInfo, group, report) { _ in true } }
        }
    }

    private func follow<Index>(
        _ store: WritableKeyPath<KubernetesView, ObjectStore<Index>>, _ group: any EventLoopGroup, _ report: (Event) -> Void,
        isRelevant: (Index.Object) -> Bool
    ) async {
        var reflector = Reflector<Index.Object>()
        var rng = SystemRandomNumberGenerator()
        var client: APIClient?
        var isFailing = false
        let resource = Index.Object.resource
        while !Task.isCancelled {
            var wait = Duration.zero
            do {
                let api = try await self.refresh(&client, group)
                switch reflector.next {
                case .list(let token):
                    self.apply(try reflector.received(await api.list(continueToken: token)), to: store, report, isRelevant)
                case .verify:
                    let page: ListPage<Index.Object> = try await api.list(continueToken: nil, limit: 1)
                    reflector.received(currentVersion: page.resourceVersion)
                case .watch(let version):
                    let began = ContinuousClock.now
                    try await api.watch(from: version) {
                        if isFailing { report(.recovered(resource: resource)) }
                        isFailing = false
                    } onEvent: { (event: WatchEvent<Index.Object>) in
                        self.apply(try reflector.received(event), to: store, report, isRelevant)
                    }
                    wait = reflector.watchEnded(after: .now - began, using: &rng)
                }
            } catch {
                guard !Task.isCancelled else { break }
                let failure = APIError(describing: error)
                if failure.status == nil, let client, await self.followsMove(from: client.config.server, group) { continue }
                // An expired version is routine.
                if failure.status != 410 {
                    isFailing = true
                    report(.failed(resource: resource, failure))
                    if self.failedResources.withLock({ $0.insert(resource).inserted }) { report(.nodesOrApiserverChanged) }
                }
                wait = reflector.failed(failure, using: &rng)
            }
            await Task.pause(for: wait)
        }
        await client?.shutdown()
    }

    /// Returns the address of this machine at which the cluster's apiserver answers, the configured one if possible. An address
    /// counts only if its certificate is valid under the kubeconfig, so another program at that port is never taken for it.
    /// - Parameter triesKubeconfigsPort: as well as the configured port, if the kubeconfig names this machine.
    package func findApiserver(
        configuredAt configured: HostPort, triesKubeconfigsPort: Bool, group: any EventLoopGroup
    ) async -> HostPort? {
        // The watches report a kubeconfig that cannot be read.
        guard let config = try? Kubeconfig.load(path: self.path, files: self.files) else { return nil }
        let own: [IPAddress] = IPAddress.ofThisMachine.filter { !$0.isIPv6 || $0.isRoutable }
        let local = LocalApiserver(own: own, endpoints: self.withView(\.apiserverEndpoints))
        let otherPort: Int? = triesKubeconfigsPort && local.isOwn(config.server) ? config.server.port : nil
        for candidate in local.candidates(for: configured, otherPort: otherPort) where !Task.isCancelled {
            if await APIClient.answers(config.moved(to: candidate), group: group) { return candidate }
        }
        return nil
    }

    /// Returns whether an apiserver of this cluster answers at the address, with a certificate that is valid under the kubeconfig.
    package func hasApiserver(at address: IPAddress, group: any EventLoopGroup) async -> Bool {
        // The watches report a kubeconfig that cannot be read.
        guard let config = try? Kubeconfig.load(path: self.path, files: self.files) else { return false }
        let endpoints: [IPAddress] = self.withView(\.apiserverEndpoints)
        let known: [HostPort] = self.withView { $0.apiserverAddresses(publicHosts: []) }
        let port: Int = known.first { $0.address.map(endpoints.contains) ?? false }?.port ?? config.server.port
        guard let target = HostPort(host: .address(address), port: port) else { return false }
        return await APIClient.answers(config.moved(to: target), group: group)
    }

    /// The status with which the apiserver there answers `/readyz` with the kubeconfig's credentials; nil if it does not. They are
    /// sent only to a certificate that is valid under the kubeconfig. Throws `connectTimeout` if it hangs.
    package func readiness(at address: HostPort, timeout: Duration, group: any EventLoopGroup) async throws -> UInt? {
        // The watches report a kubeconfig that cannot be read.
        guard let config = try? Kubeconfig.load(path: self.path, files: self.files) else { return nil }
        return try await APIClient.readiness(config.moved(to: address), timeout: timeout, group: group)
    }

    /// Returns whether the apiserver answers at another address than the one that has just failed, which later requests then use.
    private func followsMove(from failed: HostPort, _ group: any EventLoopGroup) async -> Bool {
        // The next request reports a kubeconfig that cannot be read.
        guard let configured = (try? Kubeconfig.load(path: self.path, files: self.files))?.server,
            let found = await self.findApiserver(configuredAt: configured, triesKubeconfigsPort: false, group: group),
            found != failed
        else { return false }
        self.move.withLock { $0 = (configured, found) }
        return true
    }

    /// The kubeconfig is read before each request, so that a renewed certificate or token is used without a reload. If it
    /// cannot be read, as during a rewrite, the last one stays in use.
    private func refresh(_ client: inout APIClient?, _ group: any EventLoopGroup) async throws -> APIClient {
        var config: Kubeconfig
        do { config = try Kubeconfig.load(path: self.path, files: self.files) } catch {
            guard let client else { throw error }
            return client
        }
        if let move = self.move.withLock({ $0 }), move.configured == config.server { config = config.moved(to: move.found) }
        if let client, client.config == config { return client }
        let fresh = try APIClient(config, group: group)
        await client?.shutdown()
        client = fresh
        return fresh
    }

    private func apply<Index>(
        _ change: Change<Index.Object>?, to store: WritableKeyPath<KubernetesView, ObjectStore<Index>>, _ report: (Event) -> Void,
        _ isRelevant: (Index.Object) -> Bool
    ) {
        switch change {
        case nil: break
        case .replace(let objects):
            // Built and freed outside the lock, which the event loops take for each routing decision.
            var other = ObjectStore<Index>(objects)
            self.state.withLock { swap(&$0[keyPath: store], &other) }
            report(.loaded(resource: Index.Object.resource, count: objects.count))
            report(.nodesOrApiserverChanged)
        case .upsert(let object):
            let hasChanged = self.state.withLock { $0[keyPath: store].set(object.key, to: object) }
            if hasChanged { report(isRelevant(object) ? .nodesOrApiserverChanged : .servicesChanged) }
        case .delete(let object):
            let hasChanged = self.state.withLock { $0[keyPath: store].set(object.key, to: nil) }
            if hasChanged { report(isRelevant(object) ? .nodesOrApiserverChanged : .servicesChanged) }
        }
    }
}
