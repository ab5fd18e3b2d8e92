import Addresses
import AdminModel
import Identity
import Logging
import NIOCore
import NodeNetwork
import Settings
import Support
import TunnelPackets
import TunnelSession
import TunnelTransport
import TunnelWire

/// The driver of a `PairTable`: follows the servers' introductions and the traffic. Bound to the event loop.
final class DirectLinks {
    /// What it needs of the links with the servers.
    protocol Servers: AnyObject {
        var settings: ClientSettings { get }
        var environment: TransportEnvironment { get }
        var logger: Logger { get }
        var dialer: LinkDialer { get }
        /// Whether a server that makes introductions is linked.
        var hasIntroducer: Bool { get }
        /// The server links that are up, each with the source port that its server observes, or 0.
        var links: [(session: SessionDriver, observedPort: UInt16)] { get }
        func send(_ report: PathReport)
    }

    /// How often traffic is counted, and the links that have carried some are checked. Both ends then find a cut before the
    /// connections inside retransmit for the second time.
    private static let tickInterval: Duration = .milliseconds(100)
    private static let watchTime: Duration = .milliseconds(500)
    /// Making a report takes longer with each pair, and so does the pause after it. Reporting thus costs a fixed share of a core.
    private static let reportPausePerPair: Duration = .milliseconds(5)

    var table = PairTable()
    /// By the other worker's address; only while there is a session.
    var links: [NodeAddress: PairLinks] = [:]
    /// What the links have carried since `takeBytes`, as far as they have been asked.
    var bytes: (sent: UInt64, received: UInt64) = (0, 0)
    /// From the servers' latest answers. A lookup that is repeated before its end was reported gets no new answer.
    private var resolutions: [Introductions.Resolution] = []
    private(set) var scope = DialScope()
    /// The latest that the servers were sent.
    private(set) var report: PathReport?
    private(set) var isStopped: Bool = false
    /// Notified when the servers have answered.
    let signal = ChangeSignal()
    unowned let servers: any Servers
    let packets: ClientPackets
    let port: WorkerPort
    let dialer: DirectDialer
    private lazy var holePuncher = HolePuncher(for: self)
    private let file: IntroductionFile
    private let metrics: PathMetrics
    private let timers = (dial: TimerQueue.Timer(), tick: TimerQueue.Timer(), upkeep: TimerQueue.Timer())
    private let reportTimer = TimerQueue.Timer()
    private var nextReport: Instant = .distantPast

    init(
        servers: any Servers, packets: ClientPackets, port: WorkerPort, party: LocalParty, tls: TLSContext,
        file: IntroductionFile, metrics: PathMetrics
    ) {
        self.servers = servers
        self.packets = packets
        self.port = port
        let mark: UInt32 = LinkMark.value(servers.settings.kubernetes?.intercept ?? InterceptSettings())
        self.dialer = DirectDialer(party: party, tls: tls, mark: mark, eventLoop: servers.environment.eventLoop)
        self.file = file
        self.metrics = metrics
    }

    /// The servers' answer to `lookUp`.
    var resolution: Introductions.Resolution? { self.resolutions.first { $0.lookup == self.table.lookup } }
    var now: Instant { .now }
    var workerSwitch: WorkerSwitch { self.packets.workerSwitch }
    private var isActive: Bool { self.table.isEnabled && self.servers.settings.allowsDirectLinks }

    // MARK: Events

    func start(with stored: Introductions?) {
        self.table.own = self.workerSwitch.address ?? 0
        if let stored, self.servers.settings.allowsDirectLinks { self.table.restore(stored, now: self.now) }
        self.port.sessionProvider = self
        self.port.onChange = { [weak self] in self?.reconcile() }
        self.workerSwitch.onSignal = { [weak self] in self?.receive($0, from: $1, on: nil) }
        self.upkeep()
    }

    func stop() {
        self.isStopped = true
        for session in self.links.takeAll().values.flatMap(\.sessions) { session.close("the worker is stopping") }
    }

    func apply(_ answers: [Introductions]) {
        if self.servers.hasIntroducer { self.file.confirm() }
        self.table.own = self.workerSwitch.address ?? 0
        self.table.apply(answers, now: self.now)
        self.resolutions = answers.compactMap(\.resolution)
        self.reconcile()
        self.signal.notify()
    }

    /// Asks the servers for one more Node, by name or address; nil ends that.
    func lookUp(_ node: String?) {
        self.table.lookup = node
        self.reconcile()
    }

    /// This machine's addresses may have changed.
    func networksChanged() {
        let lans: LANs = self.packets.device.lans
        if lans != self.scope.lans {
            self.scope.lans = lans
            self.table.retrySoon(now: self.now)
        }
        self.reconcile()
    }

    /// - Parameter session: nil if it has come through a server.
    func receive(_ signal: PairSignal, from address: NodeAddress, on session: DirectSession?) {
        guard self.isActive, !self.isStopped else { return }
        guard let links = self.links[address] else {
            self.holePuncher.receive(signal, from: address)
            return
        }
        // An echo has to count all that has arrived.
        self.countTraffic()
        links.receive(signal, on: session, now: self.now)
        self.planTick()
    }

    private func upkeep() {
        if self.servers.hasIntroducer { self.file.confirm() }
        self.table.upkeep(outage: self.servers.hasIntroducer ? nil : self.file.age, now: self.now)
        // Only one end closes them, or none might be left.
        for (address, links) in self.links where self.table.own < address {
            for spare in links.spares(now: self.now) { self.remove(spare, of: address, reason: "another link is better") }
        }
        self.reconcile()
        self.set(self.timers.upkeep, at: self.now + PairTable.upkeepInterval) { $0.upkeep() }
    }

    // MARK: Traffic

    func takeBytes() -> (sent: UInt64, received: UInt64) {
        for session in self.links.values.flatMap(\.sessions) { session.moveBytes(to: &self.bytes) }
        defer { self.bytes = (sent: 0, received: 0) }
        return self.bytes
    }

    private func planTick() {
        if self.timers.tick.deadline == nil { self.set(self.timers.tick, at: self.now + Self.tickInterval) { $0.tick() } }
    }

    private func countTraffic() {
        let traffic: [NodeAddress: WorkerSwitch.Traffic] = self.workerSwitch.takeTraffic()
        for (address, counts) in traffic {
            self.links[address]?.count(counts, now: self.now)
            // A VPN may have moved into the device since the link was tested.
            if counts.hasFailedOver, let session = self.links[address]?.active, session.state == .usable(mayLoop: true) {
                self.testForLoop(session, of: address)
            }
        }
        if self.table.count(traffic.mapValues(\.packets), now: self.now) { self.reconcile() }
    }

    private func tick() {
        self.countTraffic()
        let now: Instant = self.now
        for (address, pair) in self.table.pairs {
            let isInUse: Bool = now - pair.lastUsed < Self.watchTime
            guard let links = self.links[address] else {
                if isInUse { self.holePuncher.offerIfDue(to: address) }
                continue
            }
            guard isInUse || links.isMeasuring else { continue }
            if links.slowPace == nil { links.active?.driver.probeIfQuiet() }
            links.tick(now: now)
            if links.hasBeenUp, links.takeWhetherChoiceChanged() {
                self.log(
                    "the path to a worker has changed", address,
                    ["address": "\(links.chosenAddress ?? "servers")", "reason": "\(links.choice)"])
                self.publishSoon()
            }
            if pair.packets >= PairTable.packetThreshold { self.dialAlternatives(to: address) }
            self.planTick()
        }
    }

    private func set(_ timer: TimerQueue.Timer, at deadline: Instant, _ action: @escaping (DirectLinks) -> Void) {
        self.servers.environment.timers.set(timer, at: deadline) { [weak self] in if let self, !self.isStopped { action(self) } }
    }

    // MARK: Following the table

    func reconcile() {
        guard !self.isStopped else { return }
        let granted: Introductions? = self.isActive ? self.table.granted : nil
        let keys: [(String, AuthenticationKey)] = (granted?.workers ?? []).map {
            ($0.name ?? "", AuthenticationKey(pairKey: $0.key ?? []))
        }
        self.port.accept(Dictionary(keys) { $1 })
        let networks: [NetworkPreferences] = [
            self.servers.settings.kubernetes?.networks ?? NetworkPreferences(), self.table.networks,
        ]
        let hasNewNetworks: Bool = networks != self.scope.networks
        self.scope.networks = networks
        self.scope.port = self.port.address.port
        self.scope.ranges = self.packets.device.assignment?.ranges ?? []
        self.scope.proxy = self.servers.dialer.proxy
        for (address, links) in self.links {
            for session in links.sessions {
                if session.key != self.table.pairs[address]?.key {
                    self.remove(session, of: address, reason: "the introduction has ended")
                } else if hasNewNetworks {
                    self.applyPreferences(to: session, of: address)
                }
            }
        }
        if self.isActive, self.workerSwitch.onTraffic == nil { self.planTick() }
        self.workerSwitch.onTraffic = self.isActive ? { [weak self] in self?.planTick() } : nil
        self.packets.linksChanged()
        self.file.save(granted)
        if !self.servers.settings.isDialled {
            if self.isActive { self.port.open() } else { self.port.close() }
        }
        self.dialsChanged()
    }

    /// The part of `reconcile` that a dial needs when it begins or fails.
    func dialsChanged() {
        guard !self.isStopped else { return }
        if self.isActive, let due = self.table.pairs.values.lazy.compactMap(\.due).min() {
            self.set(self.timers.dial, at: due) { $0.dialDue() }
        }
        self.publishSoon()
    }

    private func publishSoon() {
        guard self.reportTimer.deadline == nil else { return }
        if self.now >= self.nextReport {
            self.publish()
        } else {
            self.set(self.reportTimer, at: self.nextReport) { $0.publish() }
        }
    }

    private func publish() {
        self.nextReport = self.now + Self.reportPausePerPair * self.table.pairs.count
        let locator = Locator(
            port: self.port.problem == nil ? UInt16(self.port.address.port) : 0,
            locals: self.scope.lans.ipv4.filter { self.scope.verdict(on: IPAddress(ipv4: $0.address)) != .avoided },
            ipv6: self.scope.lans.ipv6.map(\.address).filter {
                self.port.listens(at: $0) && self.scope.verdict(on: $0) != .avoided
            }
            .compactMap { IPv6Address($0) })
        let report = PathReport(
            locator: self.servers.settings.allowsDirectLinks ? locator : nil,
            paths: self.table.pairs.keys.sorted().map { .init(address: $0, problem: self.problem(of: $0) ?? "") },
            lookup: self.table.lookup)
        if report != self.report {
            self.report = report
            self.servers.send(report)
        }
        self.metrics.states.replace(
            with: self.table.pairs.filter { $1.introduction?.name != nil }.keys.compactMap { self.status(of: $0)?.state })
    }

    // MARK: Status

    private static let forbidden: String = "client.kubernetes.direct_links is false"

    private func status(of address: NodeAddress) -> (state: Pair.State, problem: String?)? {
        guard let status = self.table.pairs[address]?.status else { return nil }
        guard status.state == .direct, let links = self.links[address], links.chosenAddress == nil else { return status }
        return links.usable.isEmpty
            ? (.pending, "testing whether the link runs through the tunnel itself") : (.slower, links.choice)
    }

    /// Why the path to this worker is not direct; nil if it is.
    func problem(of address: NodeAddress) -> String? {
        self.servers.settings.allowsDirectLinks ? self.status(of: address)?.problem : Self.forbidden
    }

    /// Why the direct link to this worker is the one in use.
    func choice(of address: NodeAddress) -> String? {
        guard let links = self.links[address] else { return nil }
        guard links.isFirstChoice, let remote = links.chosenAddress.flatMap({ IPAddress($0) }), self.scope.isOnLink(remote) else {
            return links.choice
        }
        return "it is on the same LAN"
    }

    var rows: [RouteRow] {
        guard self.isActive else {
            let reason: String = "direct_links is off in the cluster settings, or this worker has not joined by invitation"
            return [RouteRow(path: "workers", problem: self.servers.settings.allowsDirectLinks ? reason : Self.forbidden)]
        }
        let paths: [RouteRow] = self.table.pairs.compactMap { address, pair in
            guard let name = pair.introduction?.name else { return nil }
            var row = RouteRow(path: name, problem: self.problem(of: address))
            // One that has never had a locator may only take no part in direct links.
            if pair.status.state == .offline, pair.introduction?.locator != nil { row.state = .offline }
            if row.reason == nil {
                row.address = self.links[address]?.chosenAddress
                row.choice = self.choice(of: address)
            }
            return row
        }
        let listener = RouteRow(
            destination: "\(self.port.address)", kind: .path, via: .listener, state: self.port.problem == nil ? .ok : .refused,
            reason: self.port.problem)
        return [listener] + paths.sorted { $0.destination < $1.destination }
    }
}
