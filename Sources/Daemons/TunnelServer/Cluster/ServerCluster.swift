import ClusterAPI
import ClusterCore
import ClusterEtcd
import ClusterRecords
import ClusterRuntime
import Daemon
import Logging
import NIOCore
import ServerFiles
import Settings
import StateFiles
import Support
import Synchronization
import TunnelTransport
import TunnelWire

/// Connects the cluster engine with the rest of the server, and starts and stops it.
final class ServerCluster: Sendable {
    let engine: ClusterService
    let hooks: LeaderHooks
    private let effects: ClusterEffects
    private let reservations: StateWriter
    private let peers: PeerMemory
    private let rules: Live<ServerRules>
    private let directory: ClusterDirectory
    private let logger: Logger
    private let etcd: Mutex<EtcdAccess?>
    private let file: ClusterFile
    let voter: Voter

    init(
        _ engine: ClusterService, plan: ClusterPlan, shared: SharedState, loops: PerLoop<ServerLoop>, links: LinkServer,
        announcer: Announcer, access: AccessEnforcer, rotation: SecretRotation, splitWatch: SplitWatch
    ) {
        let settings = shared.settings.current
        self.hooks = LeaderHooks(
            onLeader: settings.cluster?.onLeader ?? [], onFollower: settings.cluster?.onFollower ?? [], server: settings.name,
            logger: shared.logger)
        self.effects = ClusterEffects(
            engine: engine, directory: shared.directory, signal: shared.routing.signal, rotation: rotation, loops: loops,
            hooks: self.hooks, electionTimeout: plan.configuration.electionTimeout, control: engine.eventLoop,
            logger: shared.logger
        ) { [proof = shared.proof, logger = shared.logger] cluster in
            guard settings.cluster != nil else { return }
            // From now on, peers with another cluster id are refused.
            proof.replace(cluster: cluster.description)
            links.replace(proof.party)
            logger.notice("cluster", metadata: ["id": "\(cluster)"])
        }
        self.reservations = StateWriter("port reservations", logger: shared.logger) { [directory = shared.directory] in
            try ReservationFile(directory: settings.stateDirectory).save(directory.reservations)
        }
        self.peers = PeerMemory(
            engine: engine, directory: shared.directory, settings: shared.settings, store: shared.enrolment,
            stored: plan.knownPeers, logger: shared.logger)
        self.etcd = Mutex(plan.etcd)
        self.file = plan.file
        self.voter = plan.configuration.voter
        self.engine = engine
        self.rules = shared.rules
        self.directory = shared.directory
        self.logger = shared.logger
        self.followEngine(plan, proof: shared.proof, links: links, announcer: announcer, access: access, splitWatch: splitWatch)
        self.followDirectory(loops: loops, routing: shared.routing, announcer: announcer)
        for (client, record) in plan.reservations { self.directory.merge(record, of: client) }
    }

    /// Passes the engine's updates on, each after the access rules have seen it.
    private func followEngine(
        _ plan: ClusterPlan, proof: PeerProof, links: LinkServer, announcer: Announcer, access: AccessEnforcer,
        splitWatch: SplitWatch
    ) {
        self.engine.onUpdate { [effects, peers, permit = plan.permit] update in
            for update in access.apply(update) { effects.apply(update) }
            switch update {
            case .committed(let index) where index != .zero: permit?.useUp()
            case .recordsChanged(let changes):
                peers.recordsChanged(changes)
                if changes[StoredSettings.headKey] != nil { announcer.announceServers() }
            case .otherTimeline(let address): splitWatch.noteOtherTimeline(at: address)
            case .timelineChanged: links.replace(proof.party)
            default: break
            }
        }
    }

    /// Passes on the changes of who is linked where, and of the ports.
    private func followDirectory(loops: PerLoop<ServerLoop>, routing: ClusterMap, announcer: Announcer) {
        self.directory.changes.subscribe { [effects, peers, reservations] change in
            switch change {
            case .client(let client): loops.home(of: client).post { $0.sessions.ownersChanged(client) }
            case .ports(let ports): loops.post { $0.sessions.portsChanged(ports) }
            case .servers:
                effects.updatePeerSessions()
                peers.serversChanged()
                announcer.announceServers()
                routing.nodes?.changes.continuation.yield()
            case .routes(let claims, let client, let server): routing.set(claims, of: client, at: server)
            case .reservations: reservations.schedule()
            }
        }
    }

    /// The mapped ports that are on disk are known when this returns.
    func start(_ settings: ServerSettings) async throws {
        self.engine.eventLoop.scheduleRepeatedTask(initialDelay: .seconds(1), delay: .seconds(1)) { [directory] _ in
            directory.expirePorts(now: BootClock.now)
            directory.repeatChallenges()
        }
        self.engine.eventLoop.scheduleRepeatedTask(initialDelay: .minutes(1), delay: .minutes(1)) { [directory] _ in
            directory.sweepReservations()
        }
        self.hooks.run(.follower, term: 0)
        self.connect(to: self.etcd.withLock { $0 }, settings)
        try await self.engine.start()
        self.configure(settings)
    }

    /// Keeps the connection, and with it the leadership, unless the settings or the contents of their files have changed.
    /// - Returns: whether they have.
    func use(_ etcd: EtcdAccess?, _ settings: ServerSettings) -> Bool {
        // Reloads take turns, so nothing changes it in between.
        guard self.etcd.withLock({ $0 }) != etcd else { return false }
        self.etcd.withLock { $0 = etcd }
        self.connect(to: etcd, settings)
        return true
    }

    private func connect(to etcd: EtcdAccess?, _ settings: ServerSettings) {
        self.engine.useEtcd { [loop = self.engine.eventLoop, logger] in
            guard let etcd, let timeout = settings.cluster?.electionTimeout else { return nil }
            return EtcdDriver(etcd, name: settings.name, electionTimeout: timeout, eventLoop: loop, logger: logger)
        }
    }

    /// Dials the configured peers. Called at the start and after each reload.
    func configure(_ settings: ServerSettings) {
        self.engine.configure(engine: settings.engine)
        self.peers.dial(settings)
        self.engine.configure(peers: settings.cluster?.peers.map(\.peerAddress) ?? [])
        // Queued after the call above, which may bootstrap the cluster.
        self.engine.eventLoop.execute {
            self.warnIfOnlyVoter(settings)
            guard let warning = self.directory.leadership.flatMap({ settings.engineWarning(running: $0.engine) }) else { return }
            self.logger.warning("\(warning)")
        }
        if self.rules.current.policy.hasUnboundedPorts {
            self.logger.warning(
                "no range of mapped ports is set: a client may take any free port from 1024 up",
                metadata: ["mend": "server.exposures.ports: [20000-20999]"])
        }
    }

    private func warnIfOnlyVoter(_ settings: ServerSettings) {
        guard let leadership = self.directory.leadership, leadership.engine == .embedded,
            leadership.voters.voters.map(\.name) == [settings.name], !self.peers.addresses(settings).isEmpty,
            !settings.otherPeers.isEmpty
        else { return }
        self.logger.warning(
            "this server is the only voter of its cluster: configuring peers does not make them voters",
            metadata: [
                "mend": """
                gotunnelctl cluster add NAME for each; to join another cluster instead, stop this server and move \
                \(settings.stateDirectory)/cluster.state away
                """
            ])
    }

    /// Tells the peers to expect a new process within `span`. Returns the state for it, in the format of `cluster.state`.
    func pause(within span: Duration) async -> [UInt8] {
        let state: StoredState = await self.engine.pause(within: span)
        await self.finish()
        return self.file.snapshot(of: state, id: self.voter.id)
    }

    func stop() async {
        await self.engine.stop()
        await self.finish()
    }

    /// - Parameter limit: seconds, for the files other than `cluster.state`.
    func closeFiles(within limit: Double?) async {
        async let reservations: Void = self.reservations.close(within: limit)
        async let peers: Void = self.peers.close(within: limit)
        await self.engine.closeFile()
        _ = await (reservations, peers)
    }

    private func finish() async {
        self.effects.cancelPendingHook()
        await self.engine.waitUntilLinksAreClosed()
    }
}
