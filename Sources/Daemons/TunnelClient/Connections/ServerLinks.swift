import Addresses
import Daemon
import Intercept
import Logging
import NIOCore
import Observability
import Settings
import Support
import TunnelSession
import TunnelTransport
import TunnelWire

/// What the rest of the client learns from its servers. Called on the event loop.
protocol ServerLinksDelegate: AnyObject {
    /// A new session. Anything sent now reaches the server first.
    func sessionBegan(_ session: SessionDriver)
    func sessionEnded(server: String)
    func registered(_ registered: Registered, by server: String, isBackup: Bool)
    func session(_ session: SessionDriver, asks id: StreamID, for open: Open)
    /// - Parameters:
    ///   - cluster: the apiserver's addresses and this node's podCIDRs; nil until a server reports them.
    ///   - links: the addresses at which servers are dialled.
    func nodeChanged(_ cluster: ClusterAddresses?, links: [HostPort])
    /// Every server has refused this client and none ever accepted it.
    func refusedEverywhere(_ reason: String)
}

/// Keeps sessions with the configured number of servers and reports their state to the stream opener.
///
/// `ServerDirectory` knows the addresses and `LinkPlan` decides what to dial; this class does the I/O. Bound to its event
/// loop.
final class ServerLinks {
    weak var delegate: (any ServerLinksDelegate)?
    var onInquiry: ((InquiryFrame, ServerConnection) -> Void)?
    /// Gets the servers' pod routes; nil without `pod_network`.
    var pods: PodInterception?
    /// Nil without `node_network`.
    var packets: ClientPackets?
    /// Nil without `node_network`.
    var direct: DirectLinks?
    /// On a dialled worker: the entries whose last dial found no spare connection.
    var absent: Set<HostPort> = []
    let opener: StreamOpener
    let environment: TransportEnvironment
    let logger: Logger
    var plan: LinkPlan
    var takeovers = Takeovers()
    var redundancy = RedundancyWatch()
    var breaks = LinkBreaks()
    var directory: ServerDirectory
    private(set) var settings: ClientSettings
    private(set) var table: [Endpoint: ServerConnection] = [:] {
        didSet { self.connections = self.table.values.sorted { $0.sortKey < $1.sortKey } }
    }
    /// Established and pending connections, sorted by endpoint.
    private(set) var connections: [ServerConnection] = []
    /// Why an endpoint's last dial failed, and since when it has been failing.
    var failures: [Endpoint: (reason: String, since: Timestamp)] = [:]
    /// The target of a move, while it is being searched for.
    var wanted: String?
    /// The move to follow after the current pause, and the timers of the pause and the search.
    var nextMove: Move?
    var movePause: Scheduled<Void>?
    var moveEnd: Scheduled<Void>?
    /// Readable from other threads.
    let counts: LinkCounts
    var rng = SystemRandomNumberGenerator()
    private(set) var dialer: LinkDialer
    /// Nil if learned servers are not persisted.
    private let file: LearnedServersWriter?
    let namesFile: LinkedNamesFile?
    var linkedNames: LinkedNames
    private let resolver = NameResolver.ofServers
    private let timer = TimerQueue.Timer()
    private let upkeep = TimerQueue.Timer()
    private static let upkeepInterval = Duration.seconds(3_600)
    private var isPlanning = false
    private(set) var isStopped = false
    /// The time that streams get to finish; nil unless the client is draining.
    private(set) var drainDeadline: Duration?
    private let failureLog = OncePer(interval: .seconds(60))
    /// Rate-limited, because a server could send thousands of drain notices.
    let drainLog = OncePer(interval: .seconds(1))
    let backupLog = OncePer(interval: .seconds(1))
    let moveLog = OncePer(interval: .seconds(10))

    init(
        settings: ClientSettings, dialer: LinkDialer, file: LearnedServersWriter?, namesFile: LinkedNamesFile?,
        opener: StreamOpener, environment: TransportEnvironment, counts: LinkCounts, logger: Logger
    ) {
        self.settings = settings
        self.counts = counts
        self.dialer = dialer
        self.dialer.history = settings.isDialled ? nil : DialHistory(logger: logger)
        self.file = settings.isDialled ? nil : file
        self.namesFile = namesFile
        self.linkedNames = namesFile?.names ?? LinkedNames()
        self.opener = opener
        self.environment = environment
        self.logger = logger
        self.directory = ServerDirectory(configured: settings.servers)
        self.plan = LinkPlan(links: settings.links)
    }

    var now: Instant { self.environment.now }

    // MARK: Lifecycle

    /// Starts dialling. `learned` comes from earlier runs.
    func start(learned: [LearnedServers]) {
        if !self.settings.isDialled { self.directory.restore(learned) }
        self.entriesChanged()
        self.planUpkeep()
    }

    /// Makes it a dialled worker. Call it before any session is adopted.
    func takeLinks(from pool: DialledConnectionPool) {
        self.dialer.connector = DialledWorkerConnector(pool: NIOLoopBound(pool, eventLoop: self.environment.eventLoop))
        pool.onArrival = { [weak self] in self?.dialled(by: $0) }
    }

    private func planUpkeep() {
        self.environment.timers.set(self.upkeep, at: self.now + Self.upkeepInterval) { [weak self] in
            self?.renewDirectory()
            self?.planUpkeep()
        }
    }

    /// Renews the announcements of connected servers.
    private func renewDirectory() {
        let now = Timestamp.now().wholeSeconds
        for connection in self.connections where connection.isUp {
            if let server = connection.peer?.name { self.directory.heard(from: server, at: now) }
        }
        if !self.directory.learned.isEmpty { self.save() }
    }

    /// Applies reloaded settings, from the next dial on.
    func apply(_ settings: ClientSettings, dialer: LinkDialer) {
        self.settings = settings
        let history = self.dialer.history
        let connector: (any LinkConnector)? = self.dialer.connector
        self.dialer = dialer
        self.dialer.history = history
        self.dialer.connector = connector
        if !settings.isDialled { self.directory.replaceConfigured(settings.servers) }
        self.plan.setLinks(settings.links)
        self.entriesChanged()
        if let history, history.forgetRefusedPassword() { self.hurry() }
        for connection in self.connections {
            self.reviewUse(of: connection)
            self.sendClaims(to: connection)
            self.verifyCertificate(of: connection)
        }
    }

    /// Stops accepting new streams from servers.
    func drain(deadline: Duration) {
        self.drainDeadline = deadline
        for connection in self.connections { connection.session?.drain(deadline: deadline, reason: "the client is stopping") }
    }

    /// Closes every session and stops dialling.
    func stop() {
        self.isStopped = true
        for timer in [self.timer, self.upkeep] { self.environment.timers.cancel(timer) }
        self.movePause?.cancel()
        self.moveEnd?.cancel()
        for connection in self.connections { connection.stop(.shutdown, "the client is stopping") }
        self.table = [:]
    }

    /// Called when a connection is waiting and no session is up.
    func hurry() {
        for connection in self.connections { connection.hurry() }
        self.plan.hurry(now: self.now, using: &self.rng)
        self.runPlan()
    }

    /// Called when the machine's routing rules may have changed.
    func updateLinkMark() { self.dialer.uplink.mark = self.settings.uplink.mark }

    // MARK: Plan

    /// Called when the directory's addresses have changed.
    func entriesChanged() {
        self.plan.setEntries(
            self.directory.addresses, configured: self.directory.configured.count, now: self.now, using: &self.rng)
        self.plan.setServers(self.directory.serverNames, sharing: self.directory.sharedAddresses, now: self.now, using: &self.rng)
        self.recallNames()
        self.forgetOldFailures()
        self.nodeInfoChanged()
        self.resolveDialledNames()
        self.exemptLinks()
        self.runPlan()
    }

    /// Drops the failures of endpoints that are no longer known.
    private func forgetOldFailures() {
        let known = Set(self.plan.endpoints)
        self.failures = self.failures.filter { known.contains($0.key) }
    }

    /// Performs the plan's due steps.
    func runPlan() {
        guard !self.isStopped, !self.isPlanning else { return }
        self.isPlanning = true
        while !self.isStopped, let step = self.plan.next(now: self.now, using: &self.rng) { self.perform(step) }
        self.isPlanning = false
        self.noteStates()
        self.planTimer()
    }

    func perform(_ step: LinkPlan.Step) {
        switch step {
        case .resolve(let entry): self.resolve(entry)
        case .dial(let endpoint): self.dial(endpoint)
        case .retire(let endpoint): self.retire(endpoint)
        }
    }

    private func retire(_ endpoint: Endpoint) {
        guard let connection = self.table[endpoint] else { return }
        let isInUse = connection.path.map { self.opener.isActive($0) } ?? false
        let isBusy = connection.session.map { $0.streamCount > 0 || $0.hasUnconfirmedData } ?? false
        guard !isInUse, !isBusy else {
            self.plan.keep(endpoint)
            return
        }
        self.logger.info("closing a surplus link", metadata: ["server": "\(connection.peer?.name ?? "")"])
        connection.stop(.shutdown, "the client has other links")
        self.remove(endpoint)
        self.plan.sessionEnded(endpoint, .retired, now: self.now, using: &self.rng)
        self.linksChanged()
    }

    /// How long the node network's device gets to change its routes. A dial that is too early times out, and is repeated.
    private static let rerouteTime: Duration = .milliseconds(200)

    private func resolve(_ entry: HostPort) {
        if self.dialer.leavesNameToProxy(entry) {
            self.plan.resolvedByProxy(entry, now: self.now, using: &self.rng)
            return
        }
        self.resolver.resolve(host: entry.host.description, port: entry.port, on: self.environment.eventLoop)
            .assumeIsolated().whenComplete { result in
                switch result {
                case .success(let addresses):
                    let targets: [String] = addresses.map(\.shortText) + self.formerTargets(of: entry).map(\.description)
                    self.plan.resolved(entry, targets, now: self.now, using: &self.rng)
                    self.forgetOldFailures()
                    self.exemptLinks()
                    if addresses.contains(where: self.isInNodeNetwork) {
                        return self.environment.timers.set(self.timer, at: self.now + Self.rerouteTime) { [weak self] in
                            self?.runPlan()
                        }
                    }
                case .failure(let error):
                    self.note(failure: "\(error)", kind: "name", address: "\(entry)")
                    self.plan.resolveFailed(entry, now: self.now, using: &self.rng)
                }
                self.runPlan()
            }
    }

    private func dial(_ endpoint: Endpoint) { self.makeConnection(endpoint).start() }

    private func makeConnection(_ endpoint: Endpoint) -> ServerConnection {
        let connection = ServerConnection(
            endpoint: endpoint, configuration: self.settings.sessionConfiguration,
            environment: self.environment, logger: self.logger, dialer: { self.dialer })
        connection.owner = self
        self.table[endpoint] = connection
        return connection
    }

    // MARK: Handoff

    /// Freezes and removes every session.
    func freeze(closeFrame: Close) -> [(about: FrozenLink, driver: FrozenDriver)] {
        self.isStopped = true
        for timer in [self.timer, self.upkeep] { self.environment.timers.cancel(timer) }
        self.movePause?.cancel()
        self.moveEnd?.cancel()
        defer { self.table = [:] }
        return self.connections.compactMap { $0.freeze(closeFrame: closeFrame) }
    }

    /// Adopts a session of the previous process. Call before `start`.
    func thaw(_ frozen: FrozenLink, _ ticket: ResumeTicket, _ driver: SessionDriver) {
        guard let endpoint = frozen.endpoint else {
            driver.end(.closedHere(.shutdown, "its server has no address"))
            return
        }
        self.makeConnection(endpoint).thaw(frozen, ticket, driver)
    }

    func remove(_ endpoint: Endpoint) {
        guard let connection = self.table.removeValue(forKey: endpoint) else { return }
        if let path = connection.path { self.opener.ended(path) }
        if let server = connection.peer?.name { self.delegate?.sessionEnded(server: server) }
        if connection.nodeInfo != nil { self.nodeInfoChanged() }
        if connection.pods.routes != nil { self.podRoutesChanged() }
        if connection.nodeNetwork != nil { self.packets?.update(self.connections) }
        if connection.introductions != nil { self.introductionsChanged() }
    }

    private func planTimer() {
        guard !self.isStopped, let next = self.plan.nextTimer else {
            self.environment.timers.cancel(self.timer)
            return
        }
        self.environment.timers.set(self.timer, at: next) { [weak self] in self?.runPlan() }
    }

    // MARK: Persistence

    /// Saves the learned servers off the event loop: a slow disk must not stall streams.
    func save() { self.file?.save(self.directory.learned) }

    func note(failure reason: String, kind: String, address: String) {
        // The name may have moved to an address that enters the device.
        self.resolveDialledNames()
        guard let suppressed = self.failureLog.admit(kind: kind, source: address) else { return }
        self.logger.warning(
            "cannot reach server",
            metadata: [
                "address": "\(address)", "cause": "\(kind)", "reason": "\(reason)", "suppressed": "\(suppressed)",
            ])
    }
}

extension ClientSettings {
    var sessionConfiguration: SessionConfiguration {
        var configuration = SessionConfiguration()
        configuration.setReplayBuffer(self.replayBuffer)
        configuration.isLowLatency = self.isLowLatency
        configuration.announcesHeartbeat =
            (self.heartbeatInterval, self.heartbeatTimeout) != (configuration.heartbeatInterval, configuration.heartbeatTimeout)
        configuration.heartbeatInterval = self.heartbeatInterval
        configuration.heartbeatTimeout = self.heartbeatTimeout
        configuration.resumeWindow = self.resumeWindow.alone
        Faults.apply(to: &configuration)
        return configuration
    }
}
