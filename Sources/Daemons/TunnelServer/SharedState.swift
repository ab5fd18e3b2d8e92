import ClusterAPI
import ClusterRuntime
import Daemon
import Identity
import Intercept
import Logging
import NodeNetwork
import Settings
import Synchronization
import TunnelTransport
import TunnelWire

/// The thread-safe parts of a server. `GotunnelServer` and `ServerLoop` hand each component the ones that it uses.
final class SharedState: Sendable {
    let instance: WireID
    let settings: Live<ServerSettings>
    let clusterSettings: Live<AppliedSettings>
    let rules: Live<ServerRules>
    let services: ServiceRegistry
    let cluster: any ClusterEngine
    let directory: ClusterDirectory
    let servers: ServerList
    let routing: ClusterMap
    /// Nil without `pod_network`.
    let podInterception: PodInterception?
    /// Nil without `node_network`.
    let nodeDevice: NodeDevice?
    let proof: PeerProof
    let budget: MemoryBudget
    let inherited: InheritedState?
    let logger: Logger
    let refusals: RefusalLog
    let callers: CallerLog
    let admission = Admission()
    let split = Live(SplitVerdict())
    let enrolment: RecordStore
    let fleetInbox = FleetInbox()
    /// The `FleetMonitor` keeps it.
    let missingWorkers = Live<Set<String>>([])
    let inquiries = PendingInquiries()
    let relief = Mutex(MemoryRelief())
    let metrics = TransportMetrics()
    let egressMetrics = EgressMetrics()

    /// - Parameter records: those on disk. The sessions of a handoff need them before the cluster starts.
    init(
        _ settings: ServerSettings, tokens: TokenRing, records: Records, cluster: any ClusterEngine, routing: ClusterMap,
        proof: PeerProof,
        inherited: InheritedState?,
        logger: Logger
    ) {
        self.instance = proof.party.instance
        self.settings = Live(settings)
        let applied = AppliedSettings().updated(from: records)
        self.clusterSettings = Live(applied)
        self.enrolment = RecordStore(records)
        self.rules = Live(ServerRules(settings, cluster: applied.settings, tokens: tokens))
        self.services = ServiceRegistry(settings.addingServices(of: applied.settings).services, logger: logger)
        self.cluster = cluster
        self.directory = ClusterDirectory(name: settings.name) { cluster.post($0) }
        self.directory.setPortShares(applied.settings.portShares ?? [])
        self.servers = ServerList(
            settings.announcedServers([]), directory: self.directory, watcher: routing.watcher,
            clusterSettings: self.clusterSettings)
        self.routing = routing
        self.podInterception = routing.pods.map { _ in PodInterception(node: settings.name, logger: logger) }
        self.nodeDevice = settings.kubernetes.flatMap { kubernetes in
            guard kubernetes.nodeNetwork.isEnabled else { return nil }
            return NodeDevice(
                kubernetes.nodeNetwork, intercept: kubernetes.intercept, role: .server, isAfterHandoff: inherited?.handoff != nil,
                stateDirectory: settings.stateDirectory, logger: logger)
        }
        self.proof = proof
        self.budget = MemoryBudget(limit: settings.limits.memoryBudget)
        self.inherited = inherited
        self.logger = logger
        self.refusals = RefusalLog(logger: logger)
        self.callers = CallerLog(logger: logger)
    }

    var name: ServerName { self.directory.name }

    var access: AccessSource {
        AccessSource(rules: self.rules, enrolment: self.enrolment, routing: self.routing, split: self.split)
    }
}
