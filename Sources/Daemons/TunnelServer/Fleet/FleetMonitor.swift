import AdminModel
import ClusterAPI
import Enrolment
import Logging
import NIOCore
import Settings
import TunnelWire

/// The driver of `FleetLedger` and `FleetExchange`: reads the sessions, exchanges reports, and keeps the history on disk.
actor FleetMonitor {
    private let shared: SharedState
    private let loops: PerLoop<ServerLoop>
    private let unsaved = Live<[String: WorkerHistory]>([:])
    private let writer: StateWriter
    private var ledger: FleetLedger
    private var exchange = FleetExchange()
    private var enrolled = (records: Records(), names: Set<String>())
    private var updatedAt: ContinuousClock.Instant?
    private var savedAt = ContinuousClock.now

    /// How often a history is saved in which only the times and the traffic have changed.
    private static let saveInterval = Duration.seconds(300)

    init(_ shared: SharedState, loops: PerLoop<ServerLoop>) {
        let file = FleetFile(directory: shared.settings.current.stateDirectory)
        var stored: [String: WorkerHistory] = [:]
        do { stored = try file.load() } catch {
            shared.logger.warning("cannot load the workers' history", metadata: ["reason": "\(error)"])
        }
        (self.shared, self.loops) = (shared, loops)
        self.ledger = FleetLedger(server: shared.name, stored: stored, now: WallClock.milliseconds)
        self.writer = StateWriter("the workers' history", logger: shared.logger) { [unsaved] in try file.save(unsaved.current) }
    }

    /// Each update visits every worker, so a large fleet gets fewer: one in 5 s for 10 000.
    private var interval: Duration { .seconds(min(10, 1 + Double(self.ledger.names.count) / 2_500)) }

    /// Until it is cancelled.
    func run() async {
        while (try? await Task.sleep(for: self.interval)) != nil {
            await self.update()
            await self.report()
            let spacing = self.ledger.hasNews ? .milliseconds(5 * self.ledger.names.count) : Self.saveInterval
            if .now - self.savedAt >= spacing { self.save() }
        }
    }

    /// Saves the history for the next process.
    func close() async {
        await self.update()
        await self.report()
        self.save()
        await self.writer.close()
    }

    func totals() async -> WorkerTotals {
        await self.updateIfStale()
        return self.ledger.totals
    }

    func page(_ query: ListQuery) async -> Page<WorkerRow> {
        await self.updateIfStale()
        var page = self.ledger.page(query)
        for index in page.rows.indices { page.rows[index].node = ClientRow.Node(page.rows[index].name, self.shared.routing) }
        return page
    }

    /// In a small fleet, an answer is always current.
    private func updateIfStale() async {
        if self.updatedAt.map({ .now - $0 >= self.interval - .seconds(1) }) ?? true { await self.update() }
    }

    private func update() async {
        let samples = await self.loops.map { $0.sessions.unordered.map { $0.takeSample() } }
        let (inbox, records, now) = (self.shared.fleetInbox.take(), self.shared.enrolment.records, WallClock.milliseconds)
        for (message, peer) in inbox.reports {
            do {
                let report = try FleetReport(message: message)
                self.exchange.received(report, from: peer)
                self.ledger.merge(report.items, from: peer, now: now)
            } catch {
                self.shared.logger.warning("peer broke the protocol", metadata: ["peer": "\(peer)", "reason": "\(error)"])
            }
        }
        if records != self.enrolled.records { self.enrolled = (records, Set(records.names(of: .worker))) }
        self.ledger.update(
            inbox.ended + samples.joined(), elsewhere: self.shared.directory.registrations.mapValues { Array($0.keys) },
            enrolled: self.enrolled.names, now: now)
        self.updatedAt = .now
    }

    private func report() async {
        let first = self.loops.all[0]
        guard let peers = try? await first.eventLoop.submit({ first.value.relay.reportingPeers }).get() else { return }
        self.exchange.note(changed: self.ledger.changed)
        self.ledger.changed = []
        let messages = self.exchange.reports(to: peers, from: self.ledger).mapValues(\.message)
        first.post { loop in for (peer, message) in messages { loop.relay.send(message, to: peer) } }
    }

    private func save() {
        guard !self.ledger.names.isEmpty || !self.unsaved.current.isEmpty else { return }
        (self.ledger.hasNews, self.savedAt) = (false, .now)
        let histories = self.ledger.histories
        guard histories != self.unsaved.current else { return }
        self.unsaved.replace(with: histories)
        self.writer.schedule()
    }
}
