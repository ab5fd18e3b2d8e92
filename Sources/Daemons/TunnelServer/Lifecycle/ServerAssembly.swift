import ClusterAPI
import ClusterRuntime
import Daemon
import Identity
import NIOCore
import ServerFiles
import Settings
import Support
import TunnelTransport

/// Makes a server's components, and gives each what it needs of the shared state. `GotunnelServer.init` has their order.
struct ServerAssembly {
    let shared: SharedState
    let loops: PerLoop<ServerLoop>
    let engine: ClusterService
    /// Of the configuration file.
    let path: String
    let configEnvironment: ConfigEnvironment
    /// Reloads and the steps of a rotation both replace the credentials, so they take turns.
    let turns = SerialQueue()

    private var settings: ServerSettings { self.shared.settings.current }

    func accessEnforcer(_ credentials: ServerCredentials) -> AccessEnforcer {
        AccessEnforcer(
            credentials: credentials, settings: self.shared.settings, clusterSettings: self.shared.clusterSettings,
            access: self.shared.access, services: self.shared.services, admission: self.shared.admission,
            proof: self.shared.proof, cluster: self.shared.cluster, directory: self.shared.directory, logger: self.shared.logger,
            loops: self.loops, control: self.engine.eventLoop)
    }

    func enrolmentService(_ credentials: ServerCredentials, access: AccessEnforcer, voter: Voter) async throws -> EnrolmentService
    {
        let key: PeerKey? =
            credentials.clusterSecrets.isEmpty ? nil : try PeerKey.loadOrCreate(directory: self.settings.stateDirectory)
        let inquiries = InquiryRouter(
            self.shared, sessions: await self.loops.bound { $0.sessions }, configuration: self.path,
            environment: self.configEnvironment)
        return EnrolmentService(
            self.shared, self.configEnvironment, access: access, turns: self.turns, key: key, voter: voter, inquiries: inquiries)
    }

    /// The event loops learn of it here, and it follows each change of the credentials.
    func linkServer(_ credentials: ServerCredentials, access: AccessEnforcer, enrolment: EnrolmentService) async -> LinkServer {
        let links = LinkServer(
            party: self.shared.proof.party, credentials: credentials.links,
            gate: HandshakeGate(limit: self.settings.limits.handshakes), loops: self.loops.all.map(\.eventLoop),
            providers: await self.loops.bound { $0.sessions }, observer: HandshakeLog(logger: self.shared.logger),
            metrics: self.shared.metrics,
            peers: PeerAcceptor(control: self.engine.controlReceiver, providers: await self.loops.bound { $0.relay }),
            keys: enrolment, enrolment: enrolment)
        await self.loops.map { $0.dispatcher.links = links }
        links.setPeerAddresses(Set(self.settings.otherPeers.map(\.host)))
        access.linkCredentials.subscribe { [weak links] in links?.replace($0) }
        return links
    }

    func announcer() -> Announcer {
        Announcer(
            settings: self.shared.settings, admission: self.shared.admission, services: self.shared.services,
            servers: self.shared.servers, directory: self.shared.directory, loops: self.loops)
    }

    func drainController(announcer: Announcer) -> DrainController {
        DrainController(
            settings: self.shared.settings, admission: self.shared.admission, cluster: self.engine,
            directory: self.shared.directory, announcer: announcer, loops: self.loops, logger: self.shared.logger)
    }

    func reloader(
        access: AccessEnforcer, links: LinkServer, egress: EgressListeners, cluster: ServerCluster, announcer: Announcer
    ) -> Reloader {
        Reloader(
            path: self.path, configEnvironment: self.configEnvironment, settings: self.shared.settings,
            budget: self.shared.budget,
            access: access, turns: self.turns, links: links, egress: egress, cluster: cluster, announcer: announcer,
            nodeDevice: self.shared.nodeDevice, logger: self.shared.logger)
    }

    func fleetMonitor(enrolment: EnrolmentService, reloader: Reloader) -> FleetMonitor {
        let reporter = ServerReporter(
            directory: self.shared.directory, admission: self.shared.admission, services: self.shared.services,
            clusterSettings: self.shared.clusterSettings, nodeDevice: self.shared.nodeDevice, budget: self.shared.budget,
            certificates: reloader.certificates, split: self.shared.split, loops: self.loops, cluster: self.engine,
            store: self.shared.enrolment)
        return FleetMonitor(
            settings: self.shared.settings, rules: self.shared.rules, directory: self.shared.directory,
            routing: self.shared.routing, logger: self.shared.logger, admission: self.shared.admission,
            store: self.shared.enrolment, inbox: self.shared.fleetInbox, loops: self.loops, enrolment: enrolment,
            reporter: reporter, missing: self.shared.missingWorkers)
    }

    func metricsListener(reporter: ServerReporter) -> MetricsListener {
        MetricsListener(
            settings: self.shared.settings, clusterSettings: self.shared.clusterSettings, problem: reporter.metricsProblem,
            inherited: self.shared.inherited?.sockets, logger: self.shared.logger)
    }

    func kubernetesSync() -> KubernetesSync {
        KubernetesSync(
            table: self.shared.routing, metrics: self.shared.egressMetrics, stateDirectory: self.settings.stateDirectory,
            logger: self.shared.logger)
    }

    /// It lives on the first event loop.
    func workerDialer(_ links: LinkServer) async throws -> NIOLoopBound<WorkerDialer> {
        let first: NIOLoopBound<ServerLoop> = self.loops.all[0]
        return try await first.eventLoop.submit { [shared] in
            let dialer = WorkerDialer(
                name: shared.name, links: links, environment: first.value.environment, logger: shared.logger)
            return NIOLoopBound(dialer, eventLoop: first.eventLoop)
        }.get()
    }

    func interception() -> ServerInterception {
        ServerInterception(
            settings: self.shared.settings, podInterception: self.shared.podInterception, inherited: self.shared.inherited,
            logger: self.shared.logger, refusals: self.shared.refusals, loops: self.loops)
    }
}
