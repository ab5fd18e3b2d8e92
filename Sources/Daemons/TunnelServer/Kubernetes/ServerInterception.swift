import Daemon
import Intercept
import Logging
import NIOCore
import Settings
import Synchronization
import TunnelTransport
import TunnelWire

/// Carries what the pods on a server's own Node send to tunnelled Nodes. It continues during a drain, because they have no other
/// path.
final class ServerInterception: Sendable {
    private let settings: Live<ServerSettings>
    private let podInterception: PodInterception?
    private let inherited: InheritedState?
    private let logger: Logger
    private let refusals: RefusalLog
    private let loops: PerLoop<ServerLoop>
    private let environments = PerLoop<TransportEnvironment>()
    private let listeners = Mutex<NIOLoopBound<PodListeners>?>(nil)
    private let task = Mutex<Task<Void, Never>?>(nil)

    init(
        settings: Live<ServerSettings>, podInterception: PodInterception?, inherited: InheritedState?, logger: Logger,
        refusals: RefusalLog, loops: PerLoop<ServerLoop>
    ) {
        self.settings = settings
        self.podInterception = podInterception
        self.inherited = inherited
        self.logger = logger
        self.refusals = refusals
        self.loops = loops
    }

    /// Checks the prerequisites and binds the listeners. The rules are installed once the Nodes are loaded.
    func start() async throws {
        let settings = self.settings.current
        let logger = self.logger
        let marker = InterceptMarker(directory: settings.stateDirectory)
        guard let pods = self.podInterception, let intercept = settings.kubernetes?.intercept else {
            marker.replace(with: nil, logger: logger)
            return
        }
        do {
            let enforcer = try RuleEnforcer(intercept, marker: marker, logger: logger)
            try await self.listen(for: pods, port: intercept.podPort, hasIPv6: enforcer.hasIPv6)
            marker.replace(with: intercept, logger: logger)
            let task = Task {
                async let plans: Void = pods.run(enforcer)
                await enforcer.run()
                await plans
            }
            self.task.withLock { $0 = task }
        } catch {
            // After a handoff, this is not worth dropping the inherited connections.
            guard self.inherited?.handoff != nil else { throw StartupError("server.kubernetes: \(error)", .configuration) }
            logger.error("cannot intercept the pod network", metadata: ["reason": "\(error)"])
        }
    }

    /// Stops accepting. New connections queue in the kernel for the next process.
    func freeze() async -> [HandoffListener] {
        guard let listeners = self.listeners.withLock({ $0 }) else { return [] }
        // `submit` fails only after the event loop has ended.
        return (try? await listeners.eventLoop.submit { listeners.value.freeze() }.get()) ?? []
    }

    /// Removes the rules. Call it after the streams' RSTs are sent, because the rules route them.
    func stop() async {
        self.listeners.withLock { $0 }?.post { $0.close() }
        let task = self.task.withLock { $0 }
        task?.cancel()
        await task?.value
    }

    private func listen(for pods: PodInterception, port: Int, hasIPv6: Bool) async throws {
        self.environments.fill(with: await self.loops.bound { $0.environment })
        let loop = self.loops.all[0]
        try await loop.eventLoop.flatSubmit {
            let listeners = PodListeners(
                pods, environment: loop.value.environment, inherited: self.inherited?.sockets, handler: self.open)
            let bound = NIOLoopBound(listeners, eventLoop: loop.eventLoop)
            self.listeners.withLock { $0 = bound }
            return listeners.listen(port: port, hasIPv6: hasIPv6)
        }.get()
    }

    private func open(_ end: any LocalEnd, _ open: Open, _ route: PodRoute) {
        guard route.isTunnelled, let target = open.target.map(route.clientTarget) else {
            end.abandon()
            return
        }
        let home = self.loops.home(of: route.node)
        let refusals = self.refusals
        var open = open
        open.destination = Destination(target)
        open.client = route.node
        end.move(to: self.environments.home(of: route.node)) { [open] end in
            guard let end else { return }
            home.value.sessions.route(to: route.node).open(open, for: end) { refusals.note($0, of: open, client: route.node) }
        }
    }
}
