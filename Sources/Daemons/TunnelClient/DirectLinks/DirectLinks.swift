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

/// The driver of a `PairTable`: dials and accepts the links with other workers. Bound to the event loop.
final class DirectLinks: LinkHost {
    /// What it needs of the links with the servers.
    protocol Servers: AnyObject {
        var settings: ClientSettings { get }
        var environment: TransportEnvironment { get }
        var logger: Logger { get }
        var dialer: LinkDialer { get }
        /// Whether a server that makes introductions is linked.
        var hasIntroducer: Bool { get }
        func send(_ report: PathReport)
        func directPortsChanged()
    }

    /// How often traffic is counted, and the links that have carried some are checked. Both ends then find a cut before the
    /// connections inside retransmit for the second time.
    private static let tickInterval: Duration = .milliseconds(100)
    private static let watchTime: Duration = .milliseconds(500)

    private(set) var table = PairTable()
    /// The latest that the servers were sent.
    private(set) var report: PathReport?
    /// The ports that must not be routed into the device.
    private(set) var ports: Set<Int> = []
    /// Notified when the servers have answered.
    let signal = ChangeSignal()
    private unowned let servers: any Servers
    private let packets: ClientPackets
    private let port: WorkerPort
    private let dialer: DirectDialer
    private let file: IntroductionFile
    private let metrics: PathMetrics
    private var scope = DialScope()
    /// Two for a moment, if the workers have dialled each other. The last one is used.
    private var sessions: [NodeAddress: [DirectSession]] = [:]
    private let timers = (dial: TimerQueue.Timer(), tick: TimerQueue.Timer(), upkeep: TimerQueue.Timer())
    private var isStopped: Bool = false

    init(
        servers: any Servers, packets: ClientPackets, port: WorkerPort, party: LocalParty, tls: TLSContext,
        file: IntroductionFile,
        metrics: PathMetrics
    ) {
        self.servers = servers
        self.packets = packets
        self.port = port
        self.dialer = DirectDialer(party: party, tls: tls, eventLoop: servers.environment.eventLoop)
        self.file = file
        self.metrics = metrics
    }

    private var now: Instant { .now }
    private var isActive: Bool { self.table.isEnabled && self.servers.settings.allowsDirectLinks }

    // MARK: Events

    func start(with stored: [Introduction]?) {
        self.table.own = self.packets.workerSwitch.address ?? 0
        if let stored, self.servers.settings.allowsDirectLinks { self.table.restore(stored, now: self.now) }
        self.port.host = self
        self.port.onChange = { [weak self] in self?.reconcile() }
        self.upkeep()
    }

    func stop() {
        self.isStopped = true
        for session in exchange(&self.sessions, with: [:]).values.joined() { session.close("the worker is stopping") }
    }

    func apply(_ answers: [Introductions]) {
        if self.servers.hasIntroducer { self.file.confirm() }
        self.table.own = self.packets.workerSwitch.address ?? 0
        self.table.apply(answers, now: self.now)
        self.reconcile()
        self.signal.notify()
    }

    /// Asks the servers for one more worker; nil ends that.
    func lookUp(_ worker: String?) {
        self.table.lookup = worker
        self.reconcile()
    }

    /// This machine's addresses may have changed.
    func networksChanged() {
        let lans: LANs = self.packets.device.lans
        if exchange(&self.scope.lans, with: lans) != lans {
            for address in self.table.pairs.keys { self.table.pairs[address]?.retrySoon(now: self.now) }
        }
        self.reconcile()
    }

    private func upkeep() {
        if self.servers.hasIntroducer { self.file.confirm() }
        self.table.upkeep(outage: self.servers.hasIntroducer ? nil : self.file.age, now: self.now)
        self.reconcile()
        self.set(self.timers.upkeep, at: self.now + PairTable.upkeepInterval) { $0.upkeep() }
    }

    private func planTick() {
        if self.timers.tick.deadline == nil { self.set(self.timers.tick, at: self.now + Self.tickInterval) { $0.tick() } }
    }

    private func tick() {
        let now: Instant = self.now
        if self.table.count(self.packets.workerSwitch.takeTraffic(), now: now) { self.reconcile() }
        for (address, sessions) in self.sessions {
            guard let lastUsed = self.table.pairs[address]?.lastUsed, now - lastUsed < Self.watchTime else { continue }
            sessions.last?.driver.probeIfQuiet()
            self.planTick()
        }
    }

    private func set(_ timer: TimerQueue.Timer, at deadline: Instant, _ action: @escaping (DirectLinks) -> Void) {
        self.servers.environment.timers.set(timer, at: deadline) { [weak self] in if let self, !self.isStopped { action(self) } }
    }

    // MARK: Following the table

    private func reconcile() {
        guard !self.isStopped else { return }
        let granted: [Introduction]? = self.isActive ? self.table.granted : nil
        let keys: [(String, AuthenticationKey)] = (granted ?? []).map {
            ($0.name ?? "", AuthenticationKey(pairKey: $0.key ?? []))
        }
        self.port.accept(Dictionary(keys) { $1 })
        for (address, sessions) in self.sessions {
            for session in sessions where session.key != self.table.pairs[address]?.key {
                self.remove(session, of: address, reason: "the introduction has ended")
            }
        }
        self.packets.workerSwitch.directLinks = self.sessions.compactMapValues { $0.last?.driver }
        if self.isActive, self.packets.workerSwitch.onTraffic == nil { self.planTick() }
        self.packets.workerSwitch.onTraffic = self.isActive ? { [weak self] in self?.planTick() } : nil
        self.file.save(granted)
        self.updatePorts(for: granted)
        if self.isActive, let due = self.table.pairs.values.compactMap(\.due).min() {
            self.set(self.timers.dial, at: due) { $0.dialDue() }
        }
        self.publish()
    }

    private func updatePorts(for granted: [Introduction]?) {
        self.scope.port = self.port.address.port
        let dialled: [Int] = (granted ?? []).compactMap(\.locator).map { Int($0.dialledPort) }.filter { $0 != 0 }
        let ports: Set<Int> = self.isActive ? self.scope.ports.union(dialled) : []
        if exchange(&self.ports, with: ports) != ports { self.servers.directPortsChanged() }
        guard !self.servers.settings.isDialled else { return }
        if self.isActive { self.port.open() } else { self.port.close() }
    }

    private func publish() {
        let locator = Locator(
            port: self.port.problem == nil ? UInt16(self.port.address.port) : 0, locals: self.scope.lans.ipv4,
            ipv6: self.scope.lans.ipv6.map(\.address).filter(self.port.listens(at:)).compactMap { IPv6Address($0) })
        let report = PathReport(
            locator: self.servers.settings.allowsDirectLinks ? locator : nil,
            paths: self.table.pairs.keys.sorted().map { .init(address: $0, problem: self.problem(of: $0) ?? "") },
            lookup: self.table.lookup)
        if exchange(&self.report, with: report) != report { self.servers.send(report) }
        self.metrics.states.replace(with: self.table.pairs.values.filter { $0.introduction?.name != nil }.map(\.status.state))
    }

    // MARK: Links

    private func dialDue() {
        self.scope.ranges = self.packets.device.assignment?.ranges ?? []
        self.scope.proxy = self.servers.dialer.proxy
        for (address, pair) in self.table.pairs {
            guard let due = pair.due, due <= self.now, let key = pair.key, let locator = pair.introduction?.locator else {
                continue
            }
            self.table.pairs[address]?.link = .dialling
            self.dialer.dial(self.scope.candidates(of: locator)[...], key: key, uplink: self.servers.dialer.uplink) {
                link, failures in
                if let link {
                    self.adopt(link, of: address, key: key)
                } else {
                    let reason: String =
                        failures.isEmpty ? self.scope.reasonForNoCandidate(locator) : failures.joined(separator: "; ")
                    self.table.pairs[address]?.dialFailed(reason, now: self.now)
                }
                self.reconcile()
            }
        }
        self.reconcile()
    }

    private func adopt(_ link: DirectDialer.Link, of address: NodeAddress, key: [UInt8]) {
        guard self.table.dialSucceeded(address, key: key, now: self.now),
            let driver = self.begin(.dialer, with: address, key: key, at: link.dialed.remoteAddress)?.driver
        else {
            return link.dialed.discard(Close(.shutdown, "the link is no longer needed"))
        }
        driver.dialLane = link.dialLane
        do { try driver.attach(link.dialed) } catch {
            link.dialed.discard(Close(.protocolViolation, "\(error)"))
            driver.end(.violation(error))
        }
    }

    func session(for peer: AuthenticatedPeer) -> SessionDecision {
        let refusal: SessionDecision = .refuse(Close(.busy, "this worker takes no direct link now"))
        guard let address = self.table.address(of: peer.hello.name), let key = peer.token?.key.reveal() else { return refusal }
        if let request = peer.hello.resume {
            guard peer.hello.isLane, let session = self.sessions[address]?.first(where: { $0.id == request.session }),
                peer.provesSession(session.secret)
            else { return refusal }
            return .lane(of: session.driver, id: session.id, secret: session.secret)
        }
        guard let session = self.begin(.acceptor, with: address, key: key, at: peer.address) else { return refusal }
        self.reconcile()
        return .begin(session.driver, id: session.id, secret: session.secret)
    }

    /// Nil if the introduction has ended during the handshake.
    private func begin(_ side: SessionSide, with address: NodeAddress, key: [UInt8], at remote: String) -> DirectSession? {
        guard !self.isStopped, let pair = self.table.pairs[address], pair.key == key else { return nil }
        let session = DirectSession(
            side: side, key: key, configuration: self.servers.settings.sessionConfiguration, environment: self.servers.environment
        )
        session.driver.onPackets = { [workerSwitch = self.packets.workerSwitch] in workerSwitch.receive($0, from: address) }
        session.onEnd = { [weak self] reason in
            self?.remove(session, of: address, reason: reason)
            self?.reconcile()
        }
        let replaced: [DirectSession] = (self.sessions[address] ?? []).filter {
            self.table.closes($0.side, for: side, with: address)
        }
        self.sessions[address, default: []].append(session)
        for old in replaced { self.remove(old, of: address, reason: "a new link has replaced it") }
        self.table.pairs[address]?.link = .up(since: self.now)
        if !pair.isUp { self.log("direct link is up", address, ["address": "\(remote)"]) }
        return session
    }

    private func remove(_ session: DirectSession, of address: NodeAddress, reason: String) {
        session.close(reason)
        self.sessions[address]?.removeAll { $0 === session }
        guard self.sessions[address]?.isEmpty == true else { return }
        self.sessions[address] = nil
        self.table.pairs[address]?.lost(reason, now: self.now)
        self.log("direct link is down", address, ["reason": "\(reason)"])
    }

    private func log(_ message: Logger.Message, _ address: NodeAddress, _ metadata: Logger.Metadata) {
        let name: String = self.table.pairs[address]?.introduction?.name ?? "\(address)"
        self.servers.logger.info(message, metadata: metadata.merging(["worker": "\(name)"]) { $1 })
    }

    // MARK: Status

    /// Why the path to this worker is not direct; nil if it is.
    func problem(of address: NodeAddress) -> String? {
        guard self.servers.settings.allowsDirectLinks else { return Self.forbidden }
        return self.table.pairs[address]?.status.problem
    }

    private static let forbidden: String = "client.kubernetes.direct_links is false"

    var rows: [RouteRow] {
        guard self.isActive else {
            let reason: String = "direct_links is off in the cluster settings, or this worker has not joined by invitation"
            return [RouteRow(path: "workers", problem: self.servers.settings.allowsDirectLinks ? reason : Self.forbidden)]
        }
        let paths: [RouteRow] = self.table.pairs.values.compactMap { pair in
            pair.introduction?.name.map { RouteRow(path: $0, problem: pair.status.problem) }
        }
        let listener = RouteRow(
            destination: "\(self.port.address)", kind: .path, via: "listener", state: self.port.problem == nil ? .ok : .refused,
            reason: self.port.problem)
        return [listener] + paths.sorted { $0.destination < $1.destination }
    }
}
