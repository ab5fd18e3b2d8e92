import Daemon
import Foundation
import Identity
import Logging
import NIOCore
import NIOPosix
import Observability
import ServiceLifecycle
import Settings
import Support
import Synchronization
import Systemd
import TunnelSession
import TunnelTransport
import TunnelWire

/// A running server: its event loops, its link port, its services, until it is told to stop.
package final class GotunnelServer: Service {
    let context: ServerContext
    let settings: Mutex<ServerSettings>
    let startedAt = Timestamp.now()
    package let certificates: CertificateWatch
    private let configEnvironment: ConfigEnvironment
    private let configuration: String
    private let group: MultiThreadedEventLoopGroup
    private let loops: [HostedLoop]
    private let links: LinkServer
    private let cluster: ServerCluster
    let egress: EgressListeners
    private let lock: StateLock
    let state = Mutex(Lifecycle())
    /// The tokens in force.
    private let ring: Mutex<TokenRing>
    /// Held while the state of the services is published: what was seen first is said first.
    private let publishing = Mutex(())
    /// The same for the servers that there are.
    private let announcing = Mutex(())
    private let drainRequests = AsyncStream.makeStream(of: Void.self)
    private let reloads = ReloadTurns()

    /// How long the mapped ports of the process before are kept for clients that have not come back.
    private static let portPatience = TimeAmount.seconds(30)

    struct Lifecycle {
        var listener: (any Channel)?
        /// The listener's socket is a socket unit's.
        var isActivated = false
        var isServing = false
        var isEnding = false
        /// Another program takes over when the drain is over.
        var isLeaving = false
        /// The drain under way, if there is one; gives the count of streams left.
        var draining: Task<Int, Never>?
        /// How often a drain was called off.
        var undrains = 0
        var publishedServices: Set<String> = []
    }

    /// Reads secrets and certificates and makes everything; nothing listens yet.
    package static func make(
        _ loaded: LoadedSettings<ServerSettings>, configEnvironment: ConfigEnvironment, inheritedState: InheritedState? = nil,
        logger: Logger, threads: Int = System.coreCount
    ) async throws -> GotunnelServer {
        let settings = loaded.settings
        guard let lock = try StateLock.acquire(directory: settings.stateDirectory) else {
            throw StartupError(
                "server.state_dir: another process uses \(settings.stateDirectory); stop it, or give each its own state_dir",
                .temporary)
        }
        let credentials = try ServerCredentials.load(settings, configEnvironment, now: Date())
        let egress = try EgressListeners(settings.egress, configEnvironment)
        var rng = SystemRandomNumberGenerator()
        let instance = inheritedState?.handoff.flatMap { WireID($0.header.instance) } ?? WireID.random(using: &rng)
        let context = ServerContext(
            name: settings.name, instance: instance, logger: logger,
            services: ServiceRegistry(settings.services, logger: logger),
            budget: MemoryBudget(limit: settings.limits.memoryBudget),
            metrics: TransportMetrics(), rules: try ServerRules(settings), servers: settings.announcedServers([]),
            routing: try KubernetesSync.table(for: settings, configEnvironment, logger: logger), inherited: inheritedState)
        let installation = try InstallationID.loadOrCreate(directory: settings.stateDirectory, using: &rng)
        var party = LocalParty(
            role: .server, name: settings.name, installation: WireID(bytes: installation.bytes) ?? context.instance,
            instance: context.instance, software: "gotunnel/\(Version.current)")
        let plan = try ClusterPlan.load(
            settings, installation: party.installation, instance: context.instance, software: party.software, using: &rng)
        party.cluster = settings.cluster == nil ? "" : plan.stored?.cluster?.description ?? ""
        let proof = PeerProof(party: party, tls: credentials.peerTLS, credential: credentials.peer)
        let group = MultiThreadedEventLoopGroup(numberOfThreads: threads)
        let loops = try await HostedLoop.make(group, context, proof)
        let server = WeakServer()
        let cluster = try await ServerCluster.make(
            plan, settings: settings, context: context, proof: proof, group: MultiThreadedEventLoopGroup(numberOfThreads: 1),
            orders: ClusterEffects.Orders(
                announceServers: { server.value?.announceServers() }, founded: { server.value?.founded($0) }))
        let links = LinkServer(
            party: party, credentials: credentials.links, gate: HandshakeGate(limit: settings.limits.handshakes),
            loops: loops.map(\.eventLoop), hosts: loops.map(\.host), observer: HandshakeLog(logger: logger),
            metrics: context.metrics, peers: PeerAcceptor(control: cluster.door, hosts: loops.map(\.peers)))
        links.setPeerAddresses(Set(settings.otherPeers.map(\.host)))
        Self.announce(credentials, logger)
        plan.announce(logger)
        let made = GotunnelServer(
            loaded: loaded, configEnvironment: configEnvironment, context: context, group: group, loops: loops, links: links,
            cluster: cluster, egress: egress, certificates: CertificateWatch(credentials.expiries, logger: logger),
            ring: credentials.ring,
            lock: lock)
        server.set(made)
        if let handoff = inheritedState?.handoff { await ServerThaw(handoff: handoff, context: context, loops: loops).run() }
        return made
    }

    /// Lets the control plane, which is made first, speak of the server.
    private final class WeakServer: Sendable {
        private struct Box: Sendable { weak var server: GotunnelServer? }
        private let box = Mutex(Box())

        var value: GotunnelServer? { self.box.withLock { $0.server } }

        func set(_ server: GotunnelServer) { self.box.withLock { $0.server = server } }
    }

    private init(
        loaded: LoadedSettings<ServerSettings>, configEnvironment: ConfigEnvironment, context: ServerContext,
        group: MultiThreadedEventLoopGroup, loops: [HostedLoop], links: LinkServer, cluster: ServerCluster,
        egress: EgressListeners, certificates: CertificateWatch, ring: TokenRing, lock: StateLock
    ) {
        self.ring = Mutex(ring)
        self.certificates = certificates
        self.cluster = cluster
        self.egress = egress
        self.settings = Mutex(loaded.settings)
        self.configuration = loaded.path
        self.configEnvironment = configEnvironment
        self.context = context
        self.group = group
        self.loops = loops
        self.links = links
        self.lock = lock
    }

    private static func announce(_ credentials: ServerCredentials, _ logger: Logger) {
        logger.info("server certificate", metadata: ["sha256": "\(credentials.certificate.fingerprint)"])
        for id in credentials.ring.sharedIDs {
            logger.warning(
                "token is bound to no client names: whoever holds it can pose as any client",
                metadata: ["token": "\(id)", "mend": "tokens: [{id, token_file, clients: [names]}]"])
        }
    }

    // MARK: Life

    /// Serves until a graceful shutdown begins, then drains and ends.
    package func run() async throws {
        try await self.cluster.start(self.settings.withLock { $0 })
        self.publishServer()
        // What the process before allowed may be allowed no longer.
        if self.context.inherited?.handoff != nil { await self.enforceRules() }
        try await self.startEgress()
        self.prefetchTargets()
        try await self.listen()
        let board = self.context.services
        let checks = Task { await board.run(group: self.group) }
        let kubernetes = Task { await self.watchKubernetes() }
        let inherited = self.context.inherited?.sockets
        self.group.next().scheduleTask(in: Self.portPatience) { inherited?.closeRest() }
        self.context.services.onChange { [weak self] in self?.servicesChanged() }
        self.servicesChanged()
        await self.untilShutdown()
        self.state.withLock { $0.isEnding = true }
        _ = await self.drain(wait: true)
        checks.cancel()
        kubernetes.cancel()
        await self.stop()
        await checks.value
        await kubernetes.value
    }

    private func startEgress() async throws {
        do {
            try await self.egress.start(context: self.context, hosts: self.loops.map(\.egress), group: self.group)
        } catch  where self.context.inherited?.handoff != nil {
            // A process that has taken connections over does not give them up for this.
            self.context.logger.error("egress does not listen; restart when that is fixed", metadata: ["reason": "\(error)"])
        }
    }

    private func watchKubernetes() async {
        let sync = KubernetesSync(
            table: self.context.routing, metrics: self.context.egressMetrics,
            stateDirectory: self.settings.withLock { $0.stateDirectory }, logger: self.context.logger)
        await sync.run(group: self.group) { self.eachLoopNow { $0.announceClusterNews() } }
    }

    package func end() async {
        try? await self.group.shutdownGracefully()
        await self.cluster.end()
    }

    // MARK: Other servers

    private func announceServers() {
        // What was seen first is said first.
        self.announcing.withLock { _ in
            let (others, advertised) = (self.context.directory.otherServers.map(\.member), self.context.directory.advertised)
            let servers = self.settings.withLock { $0.announcedServers(others, advertised: advertised) }
            if self.context.replacePeers(servers) { self.eachLoopNow { $0.announcePeers() } }
            self.eachLoopNow { $0.announceClusterNews() }
        }
    }

    /// The cluster has an id: from now on peers of another one are strangers.
    private func founded(_ cluster: WireID) {
        guard self.settings.withLock({ $0.cluster != nil }) else { return }
        self.cluster.proof.replace(cluster: cluster.description)
        self.links.replace(self.cluster.proof.party)
        self.context.logger.notice("cluster", metadata: ["id": "\(cluster)"])
    }

    func publishServer() {
        self.context.directory.publish(server: self.settings.withLock { $0.record(isDraining: self.context.isDraining) })
    }

    private func servicesChanged() { self.publishing.withLock { _ in self.publishServices() } }

    private func publishServices() {
        self.eachLoopNow { $0.announceServices() }
        let services = self.context.services.snapshot
        let names = Set(services.map(\.settings.name))
        let gone = self.state.withLock { state in
            defer { state.publishedServices = names }
            return state.publishedServices.subtracting(names)
        }
        for name in gone.sorted() { self.context.directory.publish(service: name, nil) }
        for service in services {
            self.context.directory.publish(
                service: service.settings.name,
                ServiceRecord(isHealthy: service.isHealthy, mayHedgeDial: service.settings.hedgeDial))
        }
    }

    private func prefetchTargets() {
        let hosts = self.settings.withLock { $0.services.flatMap(\.targets).map(\.host.description) }
        NameResolver.ofTargets.prefetch(hosts, on: self.group.next())
    }

    private func listen() async throws {
        let address = self.settings.withLock { $0.address }
        let places = try? await NameResolver.ofTargets.resolve(
            host: address.host.description, port: address.port, on: self.group.next()
        ).get()
        let inherited = self.context.inherited?.sockets.take(.link, at: places?.first)
        do {
            let listener = try await self.links.bind(
                host: address.host.description, port: address.port,
                inherited: inherited?.descriptor, group: self.group
            ).get()
            self.state.withLock { state in
                state.listener = listener
                state.isActivated = inherited?.isActivated ?? false
                state.isServing = true
            }
        } catch {
            let failure = ListenFailure(error)
            throw StartupError("server.addr: cannot listen on \(address): \(failure.reason); \(failure.hint)", .unavailable)
        }
        self.context.logger.notice(
            "server is listening",
            metadata: ["name": "\(self.context.name)", "addr": "\(address)", "version": "\(Version.current)"])
    }

    private func untilShutdown() async {
        await withGracefulShutdownHandler {
            for await _ in self.drainRequests.stream { break }
        } onGracefulShutdown: {
            self.drainRequests.continuation.finish()
        }
    }

    private func stop() async {
        let listener = self.state.withLock { state in
            defer {
                state = Lifecycle()
                state.isEnding = true
            }
            return state.listener
        }
        await self.cluster.stop()
        try? await listener?.close().get()
        await self.egress.stop()
        await self.eachLoop { loop in
            loop.egress.stop()
            for session in loop.sessions { session.driver.end(.closedHere(.shutdown, "the server stops")) }
            for session in loop.inbound.values { session.driver.end(.closedHere(.shutdown, "the server stops")) }
            loop.lanes.stop()
            loop.ports.closeAll()
            // Connections that were held for clients.
            for route in loop.routes.all { route.close() }
        }
        // The good-byes are on their way; a moment lets them leave before the loops end.
        try? await Task.sleep(for: .milliseconds(50))
        self.context.logger.notice("server has stopped")
    }

    // MARK: From process to process

    /// Another process goes on: the other servers wait for it.
    func pauseCluster(within span: Duration) async { await self.cluster.pause(within: span) }

    /// Waits for an operator's commands that run or are to run, ten seconds at most for each.
    func hooksToEnd() async { await self.cluster.hooksToEnd() }

    /// Accepts no more links; what comes now waits in the kernel. Gives the socket for the next process.
    func freezeListener() async -> HandoffListener? {
        let (found, isActivated) = self.state.withLock { ($0.listener, $0.isActivated) }
        guard let listener = found else { return nil }
        let descriptor = try? await listener.eventLoop.submit { ListeningSocket.duplicate(listener) }.get()
        try? await listener.close().get()
        return (descriptor ?? nil).map { HandoffListener(.link, $0, isActivated: isActivated) }
    }

    /// It was told to stop.
    var isEnding: Bool { self.state.withLock { $0.isEnding } }

    package var heldAddresses: [String] {
        let addresses = self.settings.withLock { $0.listeners.map(\.address.description) }
        return addresses + (self.state.withLock { $0.isActivated } ? ["server.addr"] : [])
    }

    var isServing: Bool { self.state.withLock { $0.isServing } }

    /// The drain that begins cannot be called off.
    func leave() { self.state.withLock { $0.isLeaving = true } }
    var isLeaving: Bool { self.state.withLock { $0.isLeaving } }

    // MARK: Loops

    /// Runs `body` on every event loop and gathers the results.
    @discardableResult
    func eachLoop<Value: Sendable>(_ body: @escaping @Sendable (ServerLoop) -> Value) async -> [Value] {
        var values: [Value] = []
        for loop in self.loops {
            if let value = try? await loop.eventLoop.submit({ body(loop.loop.value) }).get() { values.append(value) }
        }
        return values
    }

    private func eachLoopNow(_ body: @escaping @Sendable (ServerLoop) -> Void) {
        for loop in self.loops { loop.eventLoop.execute { body(loop.loop.value) } }
    }

    /// Whether a new stream or session would be taken.
    var readinessProblem: String? {
        if !self.isServing { return "not listening yet" }
        return self.context.isDraining ? "draining" : nil
    }

    // MARK: Reload

    /// Reads the configuration again and puts in force what can change while running. A bad file changes nothing.
    package func reload() async throws -> [String] { try await self.reloads.run { try await self.readAgain() } }

    private func readAgain() async throws -> [String] {
        let loaded = try SettingsLoader.loadServer(path: self.configuration, in: self.configEnvironment)
        let old = self.settings.withLock { $0 }
        var change = SettingsChange.between(old, loaded.settings)
        // What waits for a restart must not keep the server from starting then.
        try Self.checkFiles(loaded.settings, self.configEnvironment)
        let settings = loaded.settings.keeping(old)
        let credentials = try ServerCredentials.load(settings, self.configEnvironment, now: Date())
        let rules = try ServerRules(settings)
        self.egress.useCertificates(of: try EgressListeners(settings.egress, self.configEnvironment))
        self.settings.withLock { $0 = settings }
        change.addContents(of: credentials.links.changedKeys(since: self.links.replace(credentials.links)))
        self.links.setHandshakeLimit(settings.limits.handshakes)
        self.context.budget.setLimit(settings.limits.memoryBudget)
        self.context.replaceRules(rules)
        self.context.services.replace(settings.services)
        LogSetup.setLevel(settings.log.level.loggerLevel)
        self.certificates.replace(credentials.expiries)
        let ring = credentials.ring
        let replaced = self.ring.withLock { old in
            defer { old = ring }
            return Set(old.removedIDs(by: ring))
        }
        self.cluster.proof.replace(tls: credentials.peerTLS, credential: credentials.peer)
        self.cluster.setPeers(settings)
        self.links.setPeerAddresses(Set(settings.otherPeers.map(\.host)))
        self.publishServer()
        self.announceServers()
        await self.enforceRules(replacing: replaced)
        self.prefetchTargets()
        let revoked = await self.endRevokedSessions(by: credentials.trust)
        let lines = loaded.notices.map(\.rendered) + revoked + change.lines
        for line in lines { self.context.logger.notice("configuration reloaded", metadata: ["change": "\(line)"]) }
        return lines
    }

    /// Ends what is not allowed, as the rules are now.
    /// - Parameter replaced: the ids of tokens that have another secret than before.
    private func enforceRules(replacing replaced: Set<String> = []) async {
        let ring = self.ring.withLock { $0 }
        await self.eachLoop { loop in
            loop.applyRules { token, client in
                !replaced.contains(token) && ring.stillPermits(tokenID: token, client: client)
            }
        }
    }
}
