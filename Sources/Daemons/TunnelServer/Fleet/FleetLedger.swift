import AdminModel
import ClusterAPI
import Daemon
import Support
import TunnelWire

/// One reading of a client's session on this server.
struct SessionSample: Sendable {
    var name: String
    var version: String
    var address: String
    /// The traffic since the previous reading.
    var traffic = WorkerHistory.Traffic()
    /// Also since the previous reading.
    var line = LineCounts()
    /// Nil if the session has ended, or does not hold the name.
    var link: WorkerLink?
    /// The client was there a moment ago.
    var isSeen: Bool
    /// The session has ended because no new link came.
    var hasExpired: Bool = false
    /// No session has begun, because the client is too old.
    var isOutdated: Bool = false
}

/// One server's knowledge of all workers: where they are linked, and their history. Sans-IO.
///
/// The registry says which servers have a session with a worker, and their reports add the details. Each server advances
/// `lastSeen` by itself while a worker is linked anywhere, so an idle worker causes no messages.
struct FleetLedger {
    private struct Entry {
        var history = WorkerHistory()
        /// As last reported. One counts only while its server has a session.
        var links: [ServerName: WorkerLink] = [:]
        /// The servers that have a session, sorted.
        var holders: [ServerName] = []
        var isOnline = false
        /// Whether the worker has gone offline since this process started.
        var hasBeenOffline: Bool = false
        /// A link has timed out since it was last online.
        var hasTimedOut: Bool = false
        /// What it reported when it was last online.
        var lastFindings: [DaemonReport.Finding] = []
        /// The version and the address of the session here.
        var description: (version: String, address: String)?
        /// What this process has counted itself.
        var counted = WorkerSeries.Reading()
        var listedAt: UInt64
        /// It has been refused for its version, and is listed until then even if it is not enrolled.
        var refusedUntil: UInt64 = 0

        /// The registry may be ahead of that server's report.
        func link(at server: ServerName) -> WorkerLink { self.links[server] ?? WorkerLink(isAttached: true) }

        /// The worker sends all of its servers the same, but each judges its clock. If one agrees, the wrong clock is a server's.
        var report: DaemonReport? {
            let reports = self.holders.lazy.compactMap { self.links[$0] }.filter(\.isAttached).map(\.details.report)
            guard let report = reports.first(where: { !$0.isEmpty }) else { return nil }
            if reports.allSatisfy({ $0.findings.contains { $0.risk == .clock } }) { return report }
            return DaemonReport(findings: report.findings.filter { $0.risk != .clock }, paths: report.paths)
        }
    }

    /// In milliseconds: how long the history of a name that is neither enrolled nor connected is kept. A report can arrive
    /// before the enrolment record.
    static let retention: UInt64 = 600_000
    /// In milliseconds. After a longer gap between updates, this server was paused and its sessions may be long dead.
    private static let longestGap: UInt64 = 30_000
    /// In milliseconds: several of the longest pauses after which a refused client dials again.
    private static let refusalRetention: UInt64 = 120_000
    private static let capacity = 200_000
    /// The unit is milliseconds.
    private static let lostRetention: UInt64 = 24 * 3_600_000
    private static let lostCapacity: Int = 10_000

    let server: ServerName
    private var entries: [String: Entry] = [:]
    private var enrolled: Set<String> = []
    /// When the session of each client expired that is not enrolled, and so is not listed any longer.
    private var lost: [String: UInt64] = [:]
    private var updatedAt: UInt64
    private var trustedFrom: UInt64 = 0
    /// The last update at which the workers that are online counted as seen.
    private var confirmedAt: UInt64 = 0
    /// The workers that peers have to be told about.
    var changed: Set<String> = []
    /// A worker has come or gone, or a peer knew more about one that is gone.
    var hasNews = false
    /// The workers that have gone offline, or have returned, since these were last taken.
    var presenceChanges = PresenceChanges()
    /// Grows when `missing` may have changed, other than by the passing of time.
    private(set) var revision: Int = 0

    init(server: ServerName, stored: [String: WorkerHistory] = [:], now: UInt64) {
        self.server = server
        self.updatedAt = now
        for (name, history) in stored { self.entries[name, default: Entry(listedAt: now)].history.merge(history, now: now) }
    }

    var names: some Collection<String> { self.entries.keys }

    var histories: [String: WorkerHistory] { self.entries.mapValues(\.history) }

    func item(for name: String) -> FleetReport.Item? {
        self.entries[name].map { FleetReport.Item(name: name, history: $0.history, link: $0.links[self.server]) }
    }

    // MARK: Learning

    mutating func merge(_ items: [FleetReport.Item], from peer: ServerName, now: UInt64) {
        for item in items where peer != self.server && self.hasRoom(for: item.name) {
            var entry = self.entries[item.name] ?? Entry(listedAt: now)
            let before = entry.history
            entry.history.merge(item.history, now: now)
            entry.links[peer] = item.link
            if !entry.isOnline, entry.history != before { self.hasNews = true }
            self.entries[item.name] = entry
        }
    }

    /// - Parameters:
    ///   - samples: of the sessions on this server, after those that have ended since the last call.
    ///   - elsewhere: the other servers that have a session, by client.
    ///   - only: the workers that may have changed. The others need not be in `samples` and `elsewhere`. Nil for all.
    mutating func update(
        _ samples: [SessionSample], elsewhere: [String: [ServerName]], enrolled: Set<String>, only names: Set<String>? = nil,
        now: UInt64
    ) {
        if now > self.updatedAt + Self.longestGap { self.trustedFrom = now + Self.longestGap / 2 }
        // The clock may have been set back.
        self.trustedFrom = min(self.trustedFrom, now + Self.longestGap / 2)
        if enrolled != self.enrolled || samples.contains(where: { $0.hasExpired || $0.isOutdated }) { self.revision += 1 }
        self.updatedAt = now
        self.enrolled = enrolled
        var own = [String: WorkerLink](minimumCapacity: samples.count)
        // With a shared token, short sessions can bring any number of names.
        for sample in samples where sample.link != nil || self.hasRoom(for: sample.name) {
            self.record(sample, now: now)
            if let link = sample.link { own[sample.name] = link }
        }
        for name in elsewhere.keys where self.entries[name] == nil { self.entries[name] = Entry(listedAt: now) }
        if names == nil { self.reviewAll(own: own, elsewhere: elsewhere, now: now) }
        for name in names ?? [] {
            guard var entry = self.entries[name] else { continue }
            self.review(name, &entry, own: own[name], elsewhere: elsewhere[name] ?? [], now: now)
            self.entries[name] = entry
        }
        if now >= self.trustedFrom { self.confirmedAt = now }
        for sample in samples where sample.hasExpired && self.lost.count < Self.lostCapacity { self.lost[sample.name] = now }
        self.lost = self.lost.filter { name, since in
            now < since + Self.lostRetention && !enrolled.contains(name) && self.isOffline(name)
        }
    }

    private func hasRoom(for name: String) -> Bool { self.entries.count < Self.capacity || self.entries[name] != nil }

    private mutating func record(_ sample: SessionSample, now: UInt64) {
        var entry = self.entries[sample.name] ?? Entry(listedAt: now)
        let before = entry.history
        if sample.traffic != WorkerHistory.Traffic() { entry.history.add(sample.traffic, at: self.server) }
        entry.counted.traffic = entry.counted.traffic + sample.traffic
        entry.counted.line.add(sample.line)
        if let link = sample.link { entry.counted.roundTrip = link.roundTrip }
        entry.refusedUntil = sample.isOutdated ? now + Self.refusalRetention : 0
        let isNew = entry.description.map { $0 != (sample.version, sample.address) } ?? true
        // A backup must not take the place of the holder.
        if isNew, sample.link != nil || !entry.isOnline {
            entry.description = (sample.version, sample.address)
            entry.history.describe(version: sample.version, address: sample.address, now: now)
            self.hasNews = true
        }
        if entry.history != before { self.changed.insert(sample.name) }
        if sample.isSeen, now >= self.trustedFrom { entry.history.lastSeen = now }
        self.entries[sample.name] = entry
    }

    private mutating func reviewAll(own: [String: WorkerLink], elsewhere: [String: [ServerName]], now: UInt64) {
        // Taken out, so that each entry is changed in place.
        var entries: [String: Entry] = self.entries.takeAll()
        var forgotten: [String] = []
        // Not `indices`, which holds on to the dictionary, so that the first write would copy it.
        var index = entries.startIndex
        while index != entries.endIndex {
            let name: String = entries.keys[index]
            self.review(name, &entries.values[index], own: own[name], elsewhere: elsewhere[name] ?? [], now: now)
            if now > entries.values[index].listedAt + Self.retention { forgotten.append(name) }
            entries.formIndex(after: &index)
        }
        for name in forgotten { entries[name] = nil }
        self.entries = entries
    }

    private mutating func review(_ name: String, _ entry: inout Entry, own: WorkerLink?, elsewhere: [ServerName], now: UInt64) {
        entry.history.lastSeen = self.lastSeen(entry)
        if !entry.holders.isEmpty { entry.listedAt = max(entry.listedAt, self.confirmedAt) }
        let reported = entry.links[self.server]
        let hasChanged: Bool = if let own, let reported { !reported.resembles(own) } else { own != nil || reported != nil }
        if hasChanged {
            entry.links[self.server] = own
            self.changed.insert(name)
        }
        let holders = (own == nil ? elsewhere : elsewhere + [self.server]).sorted()
        let isOnline = holders.contains { entry.link(at: $0).isAttached }
        // Every server reports this, so that all agree on a last report that a dying server sent only to some.
        if holders != entry.holders || isOnline != entry.isOnline {
            self.changed.insert(name)
            self.hasNews = true
            self.revision += 1
            entry.holders = holders
            if entry.isOnline, !isOnline, self.isListed(name, entry) {
                entry.hasBeenOffline = true
                self.presenceChanges.wentOffline(name)
            }
            if !entry.isOnline, isOnline, entry.hasBeenOffline { self.presenceChanges.returned(name) }
            entry.isOnline = isOnline
        }
        if self.isListed(name, entry) { entry.listedAt = now }
        entry.hasTimedOut = !isOnline && (entry.hasTimedOut || holders.contains { entry.link(at: $0).hasTimedOut })
        let isReporting: Bool = holders.contains { entry.links[$0]?.isAttached ?? false }
        if isReporting { entry.lastFindings = entry.report?.findings ?? [] }
        if isOnline, now >= self.trustedFrom { entry.history.lastSeen = now }
    }

    /// An update leaves out the workers to which nothing has happened.
    private func lastSeen(_ entry: Entry) -> UInt64 { max(entry.history.lastSeen, entry.isOnline ? self.confirmedAt : 0) }

    // MARK: Listing

    private func isListed(_ name: String, _ entry: Entry) -> Bool { self.isPresent(entry) || self.enrolled.contains(name) }

    /// Whether it has a session, or is still trying to get one.
    private func isPresent(_ entry: Entry) -> Bool { !entry.holders.isEmpty || self.updatedAt < entry.refusedUntil }

    /// The enrolled workers, and the other clients that are present.
    private var listed: [String] {
        Array(self.enrolled) + self.entries.filter { self.isPresent($1) && !self.enrolled.contains($0) }.keys
    }

    /// Whoever is listed as offline, and the other clients that were cut off.
    var missing: Set<String> { Set(self.listed.filter(self.isOffline)).union(self.lost.keys) }

    private func isOffline(_ name: String) -> Bool {
        guard let entry = self.entries[name] else { return true }
        return !entry.isOnline
    }

    /// The workers that get metrics of their own. Changes with `revision`, and as time passes.
    var exported: (names: [String], omitted: Int) {
        WorkerSeries.choose(enrolled: self.enrolled, others: Set(self.listed).union(self.lost.keys))
    }

    func reading(of name: String) -> WorkerSeries.Reading {
        guard let entry = self.entries[name] else { return WorkerSeries.Reading() }
        var reading: WorkerSeries.Reading = entry.counted
        reading.isOnline = entry.isOnline
        if !(entry.links[self.server]?.isAttached ?? false) { reading.roundTrip = 0 }
        return reading
    }

    /// Each listed worker has one.
    var sightings: [String: Sighting] { Dictionary(uniqueKeysWithValues: self.listed.map { ($0, self.sighting(of: $0)) }) }

    func sighting(of name: String) -> Sighting {
        guard let entry = self.entries[name] else { return Sighting() }
        return Sighting(
            presence: entry.isOnline ? .online : entry.hasTimedOut ? .timedOut : .disconnected, address: entry.history.address,
            lastSeen: self.lastSeen(entry))
    }

    var totals: WorkerTotals {
        let listed = self.listed
        let offline = listed.filter(self.isOffline)
        return WorkerTotals(
            online: listed.count - offline.count, offline: offline.count,
            offlineNames: Array(offline.sorted().prefix(WorkerTotals.nameLimit)))
    }

    /// Of the online workers, the most frequent first.
    var versions: [VersionCount] {
        var counts: [String: Int] = [:]
        for entry in self.entries.values where entry.isOnline && !entry.history.version.isEmpty {
            counts[entry.history.version, default: 0] += 1
        }
        return counts.sorted { ($1.value, $0.key) < ($0.value, $1.key) }.prefix(WorkerTotals.nameLimit).map {
            let (version, build): (String, String?) = Version.parts(of: $0.key)
            return VersionCount(version: Version.exact(version, build: build), count: $0.value)
        }
    }

    /// Of the online workers that report any.
    var findings: [String: [DaemonReport.Finding]] {
        self.entries.compactMapValues { $0.report.flatMap { $0.findings.isEmpty ? nil : $0.findings } }
    }

    /// The workers' measured links with all servers, by worker.
    var legs: [String: [MeasuredLeg]] {
        var legs: [String: [MeasuredLeg]] = [:]
        for (name, entry) in self.entries {
            for server in entry.holders {
                guard let details = entry.links[server]?.details else { continue }
                if let sent = details.toWorker { legs[name, default: []].append(MeasuredLeg(from: server, to: name, sent)) }
                if let received = details.fromWorker {
                    legs[name, default: []].append(MeasuredLeg(from: name, to: server, received))
                }
            }
        }
        return legs
    }

    /// The workers' links with all servers, and with each other.
    var paths: [PathRow] {
        var rows: [PathRow] = self.legs.values.joined().map { PathRow($0) }
        for (name, entry) in self.entries {
            for path in entry.report?.paths ?? [] { rows.append(PathRow(from: name, to: path.destination, path.measurement)) }
        }
        return rows
    }

    func page(_ query: ListQuery) -> Page<WorkerRow> {
        let later = self.listed.filter { $0 > query.after ?? "" }
        let names = query.slice(later.filter { query.filter.isEmpty || query.matches(self.row(of: $0)) }.sorted())
        return Page(rows: names.rows.map(self.row), total: names.total)
    }

    private func row(of name: String) -> WorkerRow {
        let entry = self.entries[name] ?? Entry(listedAt: 0)
        let history = entry.history
        let traffic = entry.history.totalTraffic
        let links: [WorkerRow.Link] = entry.holders.map { server in
            let link = entry.link(at: server)
            var row = WorkerRow.Link(
                server: server, linked: link.isAttached, streams: entry.links[server].map { Int($0.streams) },
                rttSeconds: link.roundTrip == 0 ? nil : Double(link.roundTrip) / 1e6)
            row.forwarded = link.isAttached && link.details.isForwarded ? true : nil
            return row
        }
        let (version, build): (String, String?) = Version.parts(of: history.version)
        var row = WorkerRow(
            name: name, state: entry.isOnline ? .online : .offline, enrolled: self.enrolled.contains(name),
            lastSeen: history.lastSeen == 0 ? nil : Timestamp(milliseconds: Int64(clamping: history.lastSeen)),
            version: version.isEmpty ? nil : version, addr: history.address.isEmpty ? nil : history.address,
            bytesIn: Int(clamping: traffic.received), bytesOut: Int(clamping: traffic.sent), links: links)
        row.build = build
        row.findings = entry.report?.findings.rows
        if !entry.isOnline, entry.hasBeenOffline {
            row.lastFindings = entry.lastFindings.rows
            row.linkEnd = entry.hasTimedOut ? .silent : .closed
        }
        return row
    }
}
