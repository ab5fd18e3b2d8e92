import ClusterAPI
import ClusterEtcd
import ClusterRuntime
import Daemon
import Foundation
import Identity
import Logging
import NIOCore
import NIOPosix
import ServerFiles
import ServiceLifecycle
import Settings
import StateFiles
import Support
import TunnelTransport
import TunnelWire

/// A server: assembles the components, starts them in order and stops them.
package final class GotunnelServer: Service {
    let shared: SharedState
    let loops: PerLoop<ServerLoop>
    let cluster: ServerCluster
    let listener: LinkListener
    let metricsListener: MetricsListener
    let dialer: NIOLoopBound<WorkerDialer>
    let egress: EgressListeners
    let interception: ServerInterception
    let drainController: DrainController
    let reloader: Reloader
    let access: AccessEnforcer
    let enrolment: EnrolmentService
    let fleet: FleetMonitor
    let pinger: WorkerPinger
    let kubernetes: KubernetesSync
    let startedAt = Timestamp.now()
    let announcer: Announcer
    private let group: MultiThreadedEventLoopGroup
    private let lock: StateLock

    /// How long inherited mapped ports are kept for clients that have not come back.
    private static let inheritedPortTimeout = TimeAmount.seconds(30)

    /// Reads secrets, certificates and state, and takes over the sessions of a handoff. Nothing listens before `run`.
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
        let egress = try EgressListeners(settings, configEnvironment)
        let routing = try KubernetesSync.table(for: settings, configEnvironment, logger: logger)
        var rng = SystemRandomNumberGenerator()
        var party = try LocalParty(server: settings, following: inheritedState?.handoff, logger: logger, using: &rng)
        let etcd: EtcdAccess? = try EtcdAccess.load(settings.cluster, in: configEnvironment)
        let plan = try ClusterPlan.load(
            settings, isSetUp: configEnvironment.files.exists(PackageLayout.setupRecord(beside: loaded.path)),
            installation: party.installation, instance: party.instance, software: party.software,
            etcd: etcd, handedOver: try inheritedState?.handoff?.clusterState(), using: &rng)
        party.cluster = settings.cluster == nil ? "" : plan.stored?.cluster?.description ?? ""
        if let state = plan.stored?.state { party.timeline = TimelineGate(state) }
        let proof = PeerProof(party: party, tls: credentials.peerTLS, credentials: credentials.peer)
        let engine = try await ClusterService(
            plan.configuration, stored: plan.stored, file: plan.file, proof: proof, logger: logger)
        // If this fails, so does the write of the state, which is reported.
        engine.onDiskThread { try? plan.updateMarker() }
        let shared = SharedState(
            settings, tokens: credentials.ring, records: plan.stored?.state.records ?? [:], cluster: engine, routing: routing,
            proof: proof, inherited: inheritedState, logger: logger)
        let server = try await GotunnelServer(
            loaded.path, configEnvironment, credentials, plan, engine: engine, shared: shared, egress: egress, lock: lock,
            threads: threads)
        // Before any peer can link.
        if plan.stored == nil, settings.cluster?.engine == .etcd, let records = await etcd?.records(group: server.group) {
            await server.enrolment.rotation.abandonSecret(ifRetiredIn: records)
        }
        credentials.announce(logger)
        plan.announce(logger)
        if shared.clusterSettings.current.revision > 0 { shared.clusterSettings.current.announce(logger) }
        if let handoff = inheritedState?.handoff {
            await ServerThaw(handoff: handoff, rules: shared.rules.current, loops: server.loops, logger: logger).run()
        }
        return server
    }

    private init(
        _ path: String, _ configEnvironment: ConfigEnvironment, _ credentials: ServerCredentials, _ plan: ClusterPlan,
        engine: ClusterService, shared: SharedState, egress: EgressListeners, lock: StateLock, threads: Int
    ) async throws {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: threads)
        let (loops, pinger) = try await ServerLoop.make(on: group, shared)
        let parts = ServerAssembly(shared: shared, loops: loops, engine: engine, path: path, configEnvironment: configEnvironment)
        self.access = parts.accessEnforcer(credentials)
        self.enrolment = try await parts.enrolmentService(credentials, access: self.access, voter: plan.configuration.voter)
        let links: LinkServer = await parts.linkServer(credentials, access: self.access, enrolment: self.enrolment)
        self.announcer = parts.announcer()
        self.cluster = ServerCluster(
            engine, plan: plan, shared: shared, loops: loops, links: links, announcer: self.announcer, access: self.access,
            rotation: self.enrolment.rotation, splitWatch: self.enrolment.splitWatch)
        self.drainController = parts.drainController(announcer: self.announcer)
        self.reloader = parts.reloader(
            access: self.access, links: links, egress: egress, cluster: self.cluster, announcer: self.announcer)
        self.fleet = parts.fleetMonitor(enrolment: self.enrolment, reloader: self.reloader)
        self.metricsListener = parts.metricsListener(reporter: self.fleet.reporter)
        self.kubernetes = parts.kubernetesSync()
        self.listener = LinkListener(links, settings: shared.settings)
        self.dialer = try await parts.workerDialer(links)
        self.interception = parts.interception()
        self.pinger = pinger
        self.shared = shared
        self.loops = loops
        self.group = group
        self.egress = egress
        self.lock = lock
        shared.routing.newlyTunnelled.subscribe { [weak access] in access?.review(workers: [$0]) }
    }

    var nodeNetwork: ServerNodeNetwork {
        ServerNodeNetwork(
            settings: self.shared.settings, clusterSettings: self.shared.clusterSettings, rules: self.shared.rules,
            directory: self.shared.directory,
            routing: self.shared.routing, nodeDevice: self.shared.nodeDevice, logger: self.shared.logger,
            store: self.shared.enrolment, loops: self.loops, writer: self.enrolment.writer, announcer: self.announcer,
            group: self.group)
    }

    /// Serves until a graceful shutdown begins, then drains and stops.
    package func run() async throws {
        try await self.start()
        await withDiscardingTaskGroup { tasks in
            tasks.addTask {
                await self.shared.services.run(with: HealthProbe(group: self.group, watcher: self.shared.routing.watcher))
            }
            tasks.addTask { await self.watchKubernetes() }
            tasks.addTask { await self.metricsListener.run() }
            tasks.addTask { await ApiserverFollower(self.shared)?.run(group: self.group) }
            tasks.addTask { await cancelWhenGracefulShutdown { await self.enrolment.maintainRecords() } }
            tasks.addTask {
                await BlockKeeper(shared: self.shared, writer: self.enrolment.writer, announcer: self.announcer).run()
            }
            tasks.addTask { await MoveKeeper(shared: self.shared, writer: self.enrolment.writer).run() }
            // The split watch throws only when it is cancelled.
            tasks.addTask { try? await cancelWhenGracefulShutdown { try await self.enrolment.splitWatch.run() } }
            await self.serveAndDrain()
            tasks.cancelAll()
            // The drain has sent the workers elsewhere, so the fallback route has to carry the packets while the disk is waited for.
            await self.shared.nodeDevice?.release()
            await self.fleet.close()
            // Stop before the group waits for its tasks, because stopping fails a write that waits for a leader.
            await self.stop()
        }
    }

    private func serveAndDrain() async {
        await withDiscardingTaskGroup { tasks in
            tasks.addTask { await self.fleet.run() }
            let prober = OverlayProber(shared: self.shared, inquiries: self.enrolment.inquiries)
            tasks.addTask { await WayBackWatch(prober: prober).run() }
            // This starts last, because it may wait for the peers.
            let nodeNetwork: Task<Void, Never>? = await self.nodeNetwork.start()
            // A server that is cancelled stops in the same order.
            try? await gracefulShutdown()
            await self.drainController.drain(before: .shutdown)
            tasks.cancelAll()
            nodeNetwork?.cancel()
        }
    }

    private func start() async throws {
        let settings = self.shared.settings.current
        let inherited = self.shared.inherited
        let logger = self.shared.logger
        try await self.interception.start()
        self.loops.post { $0.startTimers() }
        try await self.cluster.start(settings)
        await self.enrolment.splitWatch.judge()
        self.nodeNetwork.announceStoredAddress()
        self.announcer.publishServer()
        // The configuration may forbid what the previous process allowed.
        await self.access.use(settings, self.access.credentials.current)
        do {
            try await self.egress.start(
                delegates: await self.loops.bound { $0.egress }, inherited: inherited?.sockets, group: self.group,
                metrics: self.shared.metrics, logger: logger)
        } catch  where inherited?.handoff != nil {
            // Exiting would lose the connections that were taken over.
            logger.error("egress is not listening; fix the cause and restart the server", metadata: ["reason": "\(error)"])
        }
        try await self.listener.start(at: settings.address, inherited: inherited?.sockets, group: self.group)
        self.shared.enrolment.replacements.subscribe { [weak self] in self?.updateDialledWorkers() }
        self.updateDialledWorkers()
        self.shared.services.changes.subscribe { [weak announcer] in announcer?.publishServices() }
        self.announcer.publishServices()
        logger.notice(
            "server is listening",
            metadata: ["name": "\(settings.name)", "addr": "\(settings.address)", "version": "\(Version.current)"])
        self.group.next().scheduleTask(in: Self.inheritedPortTimeout) { inherited?.sockets.closeRest() }
    }

    private func updateDialledWorkers() {
        self.dialer.post { [store = self.shared.enrolment, voter = self.cluster.voter] dialer in
            // Read the records on the dialer's loop, so that older ones cannot overtake newer ones.
            let records: Records = store.records
            dialer.update(records.hasRemoved(voter) ? Records() : records)
        }
    }

    private func watchKubernetes() async {
        await self.kubernetes.run(group: self.group) {
            if let routes = self.shared.routing.updatePodRoutes() {
                self.shared.podInterception?.update(tables: [routes])
                self.announcer.announceClusterInfo()
            }
            self.shared.routing.nodes?.changes.continuation.yield()
            self.announcer.announceClusterInfo(to: self.shared.routing.takeNodesWithNewPodCIDRs())
        }
    }

    private func stop() async {
        await self.cluster.stop()
        self.dialer.post { $0.stop() }
        await self.listener.stop()
        await self.egress.stop()
        await self.loops.stop()
        await self.interception.stop()
        await self.cluster.closeFiles(within: 2)
        await self.kubernetes.close(within: 2)
        await self.shared.nodeDevice?.closeFile(within: 2)
        self.shared.logger.notice("server has stopped")
    }

    package func end() async {
        // The process exits next, whatever the outcome.
        try? await self.group.shutdownGracefully()
        await self.cluster.engine.shutDown()
    }

    /// Why no new session or stream would be accepted; nil if one would.
    var readinessProblem: String? {
        if !self.listener.isListening { return "not listening yet" }
        return self.shared.admission.obstacle
    }
}

extension LocalParty {
    /// A process that takes over a handoff is the same instance to its peers.
    fileprivate init(
        server settings: ServerSettings, following handoff: IncomingHandoff?, logger: Logger,
        using rng: inout some RandomNumberGenerator
    ) throws {
        let instance: WireID = handoff.flatMap { WireID($0.header.instance) } ?? WireID.random(using: &rng)
        let installation = try InstallationID.loadOrCreate(
            directory: settings.stateDirectory, recovering: ClusterFile.installation(in: settings.stateDirectory), using: &rng
        ) { logger.warning("installation-id was damaged and is rebuilt", metadata: ["reason": "\($0)"]) }
        self.init(
            role: .server, name: settings.name, installation: WireID(bytes: installation.bytes) ?? instance, instance: instance,
            software: Version.software)
    }
}

extension ServerCredentials {
    fileprivate func announce(_ logger: Logger) {
        logger.info("server certificate", metadata: ["sha256": "\(self.certificate.fingerprint)"])
        for id in self.ring.sharedIDs {
            logger.warning(
                "token is not bound to client names: anyone who has it can impersonate any client",
                metadata: ["token": "\(id)", "mend": "tokens: [{id, token_file, clients: [names]}]"])
        }
    }
}
