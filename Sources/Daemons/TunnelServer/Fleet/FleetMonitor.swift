import Addresses
import AdminModel
import ClusterAPI
import ClusterRecords
import Daemon
import Identity
import Instruments
import Logging
import NIOCore
import Netlink
import ServerFiles
import Settings
import StateFiles
import Support
import TunnelTransport
import TunnelWire

/// The driver of `FleetLedger`, `FleetExchange` and `EphemeralWorkers`: reads the sessions, exchanges reports, keeps the history
/// on disk, and revokes the workers that have expired.
actor FleetMonitor {
    private let settings: Live<ServerSettings>
    private let rules: Live<ServerRules>
    private let directory: ClusterDirectory
    private let routing: ClusterMap
    private let logger: Logger
    private let admission: Admission
    private let store: RecordStore
    private let inbox: FleetInbox
    private let loops: PerLoop<ServerLoop>
    private let unsaved = Live<[String: WorkerHistory]>([:])
    private let writer: StateWriter
    private let enrolment: EnrolmentService
    nonisolated let reporter: ServerReporter
    /// A scrape cannot wait for this actor.
    nonisolated let missing: Live<Set<String>>
    private let busiestPaths = Live<[PathRow]>([])
    private let workerSeries = Live(WorkerSeries())
    /// Kept, because choosing them sorts the whole fleet.
    private var exported: (names: [String], omitted: Int) = ([], 0)
    /// Of this server, and of the peers that answer.
    private var reports: [ServerName: DaemonReport] = [:]
    private var peerClocks: [ServerName: RemoteClock] = [:]
    private var quorum = QuorumWatch()
    /// For scrapes: the risks of each machine that has any.
    private let risks = Live<[String: Set<ReportedFinding.Risk>]>([:])
    private var ephemeral = EphemeralWorkers()
    /// The ephemeral workers that this server has turned away since its last report.
    private var turnedAway: Set<String> = []
    private var verdict = EphemeralWorkers.Verdict()
    private var ledger: FleetLedger
    private var exchange = FleetExchange()
    private var enrolled = (records: Records(), names: Set<String>())
    /// Of the last update that visited every worker.
    private var sweptAt: ContinuousClock.Instant?
    private var updatesBegun: Int = 0
    private var savedAt = ContinuousClock.now

    /// How often a history is saved in which only the times and the traffic have changed.
    private static let saveInterval = Duration.seconds(300)
    /// How often the workers to which nothing has happened are visited, to advance their times and forget old names.
    private static let sweepInterval: Duration = .seconds(60)

    init(
        settings: Live<ServerSettings>, rules: Live<ServerRules>, directory: ClusterDirectory, routing: ClusterMap,
        logger: Logger, admission: Admission,
        store: RecordStore, inbox: FleetInbox, loops: PerLoop<ServerLoop>, enrolment: EnrolmentService, reporter: ServerReporter,
        missing: Live<Set<String>>
    ) {
        self.missing = missing
        self.reporter = reporter
        self.settings = settings
        self.rules = rules
        self.enrolment = enrolment
        let file = FleetFile(directory: settings.current.stateDirectory)
        var stored: [String: WorkerHistory] = [:]
        do { stored = try file.load() } catch {
            logger.warning("cannot load the workers' history", metadata: ["reason": "\(error)"])
        }
        self.directory = directory
        self.routing = routing
        self.logger = logger
        self.admission = admission
        self.store = store
        self.inbox = inbox
        self.loops = loops
        self.ledger = FleetLedger(server: directory.name, stored: stored, now: WallClock.milliseconds)
        self.writer = StateWriter("the workers' history", logger: logger) { [unsaved] in try file.save(unsaved.current) }
    }

    /// An update may have to visit every worker, so a large fleet gets fewer: one in 5 s for 10 000.
    private var interval: Duration { .seconds(min(10, 1 + Double(self.ledger.names.count) / 2_500)) }

    /// Runs until it is cancelled.
    func run() async {
        while await Task.pause(for: self.interval) {
            await self.update(isSweep: self.sweptAt.map { .now - $0 >= Self.sweepInterval } ?? true)
            await self.reviewCluster()
            await self.report()
            let ofServers: [ServerName: [DaemonReport.Finding]] = self.reports.mapValues(\.findings)
            self.risks.replace(
                with: self.ledger.findings.merging(ofServers, uniquingKeysWith: +).mapValues { Set($0.compactMap(\.risk)) })
            self.busiestPaths.replace(with: PathGauges.selection(of: self.currentPaths, now: .now()))
            let readings: [String: WorkerSeries.Reading] = Dictionary(
                uniqueKeysWithValues: self.exported.names.map { ($0, self.ledger.reading(of: $0)) })
            self.workerSeries.replace(with: WorkerSeries(readings: readings, omitted: self.exported.omitted))
            self.routing.nodes?.legs.replace(
                with: RelayLegs(ofWorkers: self.ledger.legs, betweenServers: self.legsBetweenServers))
            self.ledger.presenceChanges.log(to: self.logger)
            self.ledger.presenceChanges = PresenceChanges()
            await self.revokeExpired()
            let spacing = self.ledger.hasNews ? .milliseconds(5 * self.ledger.names.count) : Self.saveInterval
            if .now - self.savedAt >= spacing { self.save() }
        }
    }

    /// A worker that is cut off cannot be scraped, so its servers have to say that it is.
    nonisolated func observe(_ registry: MetricsRegistry) {
        let series = GaugeFamily("gotunnel_client_missing", help: "1 for a worker that is offline.", in: registry)
        let total = registry.gauge("gotunnel_clients_missing", help: "Workers that are offline.")
        let paths = PathGauges(in: registry)
        let atRisk = GaugeFamily(
            "gotunnel_machine_risk", help: "1 for a fault that waits for a machine's restart or a controller's loss.",
            in: registry)
        registry.onScrape { [workerSeries, unowned registry] in workerSeries.current.export(to: registry) }
        registry.onScrape { [missing, busiestPaths, risks, store, routing = self.routing] in
            atRisk.set(risks.current.flatMap { machine, own in own.map { ([("machine", machine), ("risk", $0.rawValue)], 1) } })
            paths.set(busiestPaths.current)
            let records: Records = store.records
            let names: [String] = missing.current.union(routing.offlineNodes).filter { !records.hasRemoved(worker: $0) }.sorted()
            series.set(names.map { ([("client", $0)], 1) })
            total.set(names.count)
        }
    }

    /// Saves the history for the next process.
    func close() async {
        await self.update(isSweep: true)
        await self.report()
        self.save()
        await self.writer.close()
    }

    func totals() async -> WorkerTotals {
        await self.updateIfStale()
        var totals: WorkerTotals = self.ledger.totals
        if !self.verdict.kept.isEmpty {
            totals.kept = self.verdict.kept.count
            totals.keptNames = Array(self.verdict.kept.sorted().prefix(WorkerTotals.nameLimit))
        }
        return totals
    }

    func offlineWorkers() async -> Set<String> {
        await self.updateIfStale()
        return self.missing.current
    }

    func versions() -> [VersionCount] { self.ledger.versions }

    func page(_ query: ListQuery) async -> Page<WorkerRow> {
        await self.updateIfStale()
        var page = self.ledger.page(query)
        let addresses: [String: NodeAddress] = self.routing.nodes?.current.workers ?? [:]
        for (index, row) in page.rows.enumerated() {
            page.rows[index].node = ClientRow.Node(row.name, self.routing)
            page.rows[index].nodeAddress = addresses[row.name]?.description
        }
        return page
    }

    func paths() async -> [PathRow] {
        await self.updateIfStale()
        return self.currentPaths.withDoubts().ordered()
    }

    func findings() -> [ServerName: [ReportedFinding]] { self.reports.compactMapValues(\.findings.rows) }

    private var currentPaths: [PathRow] { self.ledger.paths + self.legsBetweenServers.map { PathRow($0) } }

    private var legsBetweenServers: [MeasuredLeg] {
        self.reports.flatMap { name, report in report.paths.map { MeasuredLeg(from: name, to: $0.destination, $0.measurement) } }
    }

    /// In a small fleet, an answer is always current.
    private func updateIfStale() async {
        if self.sweptAt.map({ .now - $0 >= self.interval - .seconds(1) }) ?? true { await self.update(isSweep: true) }
    }

    /// - Parameter isSweep: visit every worker, and not only those with events.
    private func update(isSweep: Bool) async {
        self.updatesBegun += 1
        let number: Int = self.updatesBegun
        var names: Set<String> = self.merge(self.inbox.takeReports()).union(self.noteEnrolments())
        let readings: [SessionReading] = await self.loops.map { [names] in $0.sessions.read(isSweep ? nil : names) }
        for reading in readings {
            names.formUnion(reading.names)
            self.turnedAway.formUnion(reading.turnedAway)
            self.ephemeral.noteTurnedAway(reading.turnedAway, now: .now)
        }
        let registrations: [String: [ServerName: ClientRecord]] = self.directory.registrations
        let elsewhere: [String: [ServerName]] =
            isSweep
            ? registrations.mapValues { Array($0.keys) }
            : names.reduce(into: [:]) { $0[$1] = registrations[$1].map { Array($0.keys) } }
        let revision: Int = self.ledger.revision
        self.ledger.update(
            readings.flatMap(\.samples), elsewhere: elsewhere, enrolled: self.enrolled.names, only: isSweep ? nil : names,
            now: WallClock.milliseconds)
        if isSweep { self.sweptAt = .now }
        // A later update may have finished first. No event would then correct what these older samples have overwritten.
        if number != self.updatesBegun { self.sweptAt = nil }
        if isSweep || self.ledger.revision != revision {
            self.missing.replace(with: self.ledger.missing)
            self.exported = self.ledger.exported
        }
        let ledger = self.ledger
        let settings = self.settings.current
        let policy: AccessPolicy = self.rules.current.policy
        self.verdict = self.ephemeral.observe(
            isComplete: self.knowsAllSessions, longestGap: self.interval * 3, now: .now,
            isForbidden: { !policy.mayConnect(client: $0).isAllowed }, sighting: ledger.sighting,
            reachability: { Reachability(ledger.sightings, own: Self.ownNetworks(settings)) })
        self.enrolment.overdue.replace(with: self.verdict.overdue)
    }

    /// Returns the workers that they are about.
    private func merge(_ reports: [FleetInbox.Report]) -> Set<String> {
        var names: Set<String> = []
        for (message, peer) in reports {
            do {
                let report = try FleetReport(message: message)
                self.exchange.received(report, from: peer)
                self.reports[peer] = report.own
                self.peerClocks[peer] = report.time.map { RemoteClock(time: $0, readAt: BootClock.now) }
                self.ephemeral.noteTurnedAway(report.turnedAway, now: .now)
                self.ledger.merge(report.items, from: peer, now: WallClock.milliseconds)
                names.formUnion(report.items.map(\.name))
            } catch {
                self.logger.warning("peer broke the protocol", metadata: ["peer": "\(peer)", "reason": "\(error)"])
            }
        }
        return names
    }

    private func noteEnrolments() -> Set<String> {
        let records: Records = self.store.records
        guard records != self.enrolled.records else { return [] }
        let changes: RecordChanges = records.changes(since: self.enrolled.records)
        self.ephemeral.apply(changes)
        self.enrolled.records = records
        var names: Set<String> = []
        for (key, value) in changes {
            guard let name = RecordKind.worker.name(in: key) else { continue }
            if value == nil { self.enrolled.names.remove(name) } else { self.enrolled.names.insert(name) }
            names.insert(name)
        }
        return names
    }

    /// The systemd unit forbids netlink unless one of the two networks is on, so the configured addresses count too.
    private static func ownNetworks(_ settings: ServerSettings) -> [CIDR] {
        let configured: [HostPort] = settings.advertise + [settings.address, settings.cluster?.advertise].compactMap(\.self)
        return configured.compactMap(\.address).map(Reachability.network) + ((try? MachineNetworks.read())?.ranges ?? [])
    }

    /// A worker may be linked to a server that this one does not hear.
    private var knowsAllSessions: Bool {
        guard self.admission.obstacle == nil, let leadership = self.directory.leadership else { return false }
        let others = self.directory.otherServers.filter { $0.member.state != .left }
        let alive = Set(others.filter { $0.member.state == .alive && $0.record != nil }.map(\.member.name))
        return leadership.leader != nil && alive.count == others.count
            && leadership.voters.voters.allSatisfy { $0.name == self.directory.name || alive.contains($0.name) }
    }

    /// One transaction for each update, so that none acts on old information.
    private func revokeExpired() async {
        guard !self.verdict.expired.isEmpty, self.directory.leadership?.role == .leader else { return }
        // A worker has up to three records.
        let batch = Array(self.verdict.expired.prefix(RecordLimits.transaction / 3))
        // If this fails, the next update finds them again.
        let revoked: [String]? = try? await self.enrolment.writer.commit { transaction in
            batch.filter { transaction.leave($0.key, credential: $0.value) }.map(\.key)
        }
        for name in revoked ?? [] { self.logger.notice("ephemeral worker was revoked", metadata: ["client": "\(name)"]) }
    }

    private func reviewCluster() async {
        let voters: QuorumWatch.Voters? = await self.reporter.voters()
        let risks: [DaemonReport.Finding?] = [
            self.quorum.problem(with: voters, now: BootClock.now).map { .init(.quorum, $0) },
            RemoteClock.finding(amongPeers: self.peerClocks, own: Timestamp.now().milliseconds, now: BootClock.now),
        ]
        self.reporter.clusterRisks.replace(with: risks.compactMap(\.self))
    }

    private func report() async {
        let first = self.loops.all[0]
        let own = await self.reporter.report()
        // `submit` fails only after the event loop has ended.
        guard let peers = try? await first.eventLoop.submit({ first.value.relay.responsivePeers }).get() else { return }
        self.exchange.note(changed: self.ledger.changed)
        self.ledger.changed = []
        self.reports = self.reports.filter { peers.contains($0.key) }
        self.peerClocks = self.peerClocks.filter { peers.contains($0.key) }
        self.reports[self.directory.name] = own
        let messages: [ServerName: ByteBuffer] = self.exchange.reports(to: peers, from: self.ledger).mapValues { workers in
            var report: FleetReport = workers
            report.own = own
            report.time = Timestamp.now().milliseconds
            report.turnedAway = Array(self.turnedAway)
            return report.message
        }
        self.turnedAway = []
        first.post { loop in for (peer, message) in messages { loop.relay.send(message, to: peer) } }
    }

    private func save() {
        guard !self.ledger.names.isEmpty || !self.unsaved.current.isEmpty else { return }
        self.ledger.hasNews = false
        self.savedAt = .now
        let histories = self.ledger.histories
        guard histories != self.unsaved.current else { return }
        self.unsaved.replace(with: histories)
        self.writer.schedule()
    }
}
