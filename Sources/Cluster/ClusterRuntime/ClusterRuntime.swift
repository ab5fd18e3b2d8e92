import ClusterAPI
import ClusterCore
import DequeModule
import Logging
import NIOCore
import StateFiles
import Support
import Systemd
import TunnelTransport
import TunnelWire

/// The driver of `ClusterNode`: its control links, connection with etcd, disk and timer. Bound to the control plane's event loop, which carries no
/// traffic.
final class ClusterRuntime {
    var onUpdate: (ClusterUpdate) -> Void = { _ in }
    /// Called after every event.
    var onStatistics: (ClusterStatistics) -> Void = { _ in }

    let eventLoop: any EventLoop
    let links: ControlLinks
    private let logger: Logger
    private var node: ClusterNode
    private var disk: ClusterDisk?
    private var etcd: (any EtcdConnection)?
    private var etcdGoal: EtcdGoal?
    private var rng = SystemRandomNumberGenerator()
    private var pending: Deque<ClusterEvent> = []
    private var isHandling = false
    private var timer: Scheduled<Void>?
    private var timerAt: Instant?
    private var lastID = ClusterRuntime.ownIDs + UInt64.random(in: 0..<1 << 62)
    /// Pending requests for cluster commands and drain turns.
    private var requests: [UInt64: EventLoopPromise<RequestOutcome>] = [:]
    /// What the admin API shows.
    private var currentView = ClusterView()
    private var statistics = ClusterStatistics()
    private var reports = ReportExchange()
    /// Notified when `view` may have changed, after the updates have been delivered.
    let signal = ChangeSignal()
    private var committed: CommitIndex?
    private var awaitsSettings: Bool?
    private var isStopped = false

    /// The runtime's own request ids start here; those of `ClusterInput` are lower.
    private static let ownIDs: UInt64 = 1 << 63
    /// A write that is pending for this long is logged as an error.
    private static let slowDiskThreshold = Duration.seconds(5)
    /// How long an operator's request waits for a leader.
    private static let requestTimeout = TimeAmount.seconds(15)

    /// - Parameter stored: the state that the previous run left in `file`.
    init(
        configuration: ClusterConfiguration, stored: StoredState?, file: ClusterFile, links: ControlLinks,
        eventLoop: any EventLoop, logger: Logger
    ) {
        self.eventLoop = eventLoop
        self.links = links
        self.logger = logger
        self.node = ClusterNode(configuration: configuration, stored: stored, now: BootClock.now, rng: &self.rng)
        let bound = NIOLoopBound(WeakRuntime(), eventLoop: eventLoop)
        self.disk = ClusterDisk(
            file: file, id: configuration.id,
            stored: { ticket in eventLoop.execute { bound.value.runtime?.handle(.stored(ticket: ticket)) } },
            failed: { problem in eventLoop.execute { bound.value.runtime?.diskFailed(problem) } })
        bound.value.runtime = self
    }

    /// Calls `body` after the write in progress.
    func whenDiskIsIdle(_ body: @escaping @Sendable () -> Void) {
        guard let disk = self.disk else {
            body()
            return
        }
        disk.whenIdle(body)
    }

    /// Lets the disk thread refer to the runtime without retaining it.
    private final class WeakRuntime {
        weak var runtime: ClusterRuntime?
    }

    /// Reports the stored assignments before it returns; everything else follows asynchronously.
    func start() {
        self.links.onEvent = { [weak self] in self?.handle($0) }
        self.links.onRejection = { [weak self] in self?.onUpdate(.secretRejected(by: $0, at: $1)) }
        self.links.onOtherTimeline = { [weak self] in self?.onUpdate(.otherTimeline(at: $0)) }
        self.links.onFirstDials = { [weak self] in self?.exchangeReports() }
        self.handle(.timer)
        self.refreshView()
    }

    /// Replaces the connection with etcd. A leader steps down, because its lease ends with the old one.
    /// - Parameter done: called when the old one is closed.
    func use(_ connection: (any EtcdConnection)?, done: @escaping @Sendable () -> Void = {}) {
        let old = self.etcd.take()
        self.handle(.etcd(connection.map { _ in EtcdView() }))
        if let old { old.close(done: done) } else { done() }
        guard !self.isStopped else {
            connection?.close {}
            return
        }
        self.etcd = connection
        connection?.onView = { [weak self] in self?.handle(.etcd($0)) }
        connection?.pursue(self.etcdGoal)
    }

    /// Tells the peers that this server leaves.
    func stop(done: @escaping @Sendable () -> Void) {
        self.halt(after: .leave)
        self.use(nil, done: done)
    }

    /// Tells the peers to expect a new process within `span`. Returns the state for it.
    func pause(within span: Duration) -> StoredState {
        self.halt(after: .restart(within: span))
        return self.node.stored
    }

    /// Calls `done` when the writes so far have ended. There are no later ones, so the server no longer votes.
    func closeFile(done: @escaping @Sendable () -> Void) { self.disk?.close(done: done) ?? done() }

    private func halt(after event: ClusterEvent) {
        guard !self.isStopped else { return }
        self.handle(event)
        self.isStopped = true
        self.timer?.cancel()
        self.links.stop()
        for promise in self.requests.values { promise.fail(ClusterError.stopped) }
        self.requests = [:]
    }

    // MARK: Events

    func handle(_ input: ClusterInput) {
        switch input {
        case .publish(let key, let record): self.handle(.set(key, record))
        case .requestPort(let id, let request): self.handle(.request(id: id, request))
        case .withdrawRequest(let id): self.handle(.withdraw(id: id))
        case .unbound(let port, let token): self.handle(ClusterEvent.unbound(port, token: token))
        case .staleSession(let client, let instance, let owner):
            self.handle(ClusterEvent.staleSession(client: client, instance: instance, owner: owner))
        case .dataLinked(let name): self.handle(ClusterEvent.dataLinked(name))
        case .received(let message, let name): self.received(message, from: name)
        case .enforced(let index):
            self.reports.own.enforced = index
            self.exchangeReports()
        case .rules(let policy, let hasSettings, let ports):
            self.reports.own.policy = policy
            self.reports.own.hasSettings = hasSettings
            self.handle(.configuredPorts(ports))
        case .credentialsChanged: self.links.reviewCredentials()
        case .suspend(let suspension): self.handle(ClusterEvent.suspend(suspension))
        case .removedElsewhere:
            self.handle(ClusterEvent.removedElsewhere)
            self.applyRemovals()
        }
    }

    func handle(_ event: ClusterEvent) {
        guard !self.isStopped else { return }
        switch event {
        case .linked(let peer): self.reports.link(peer.name)
        case .unlinked(let name, _): self.reports.unlink(name)
        case .received(.duty(.report(let report)), let name): self.reports.receive(report, from: name)
        default: break
        }
        self.pending.append(event)
        // An action may re-enter this method; the loop below then handles the new event.
        guard !self.isHandling else { return }
        self.isHandling = true
        while let next = self.pending.popFirst() {
            for action in self.node.on(next, now: BootClock.now, rng: &self.rng) { self.perform(action) }
        }
        self.isHandling = false
        let committed: CommitIndex = self.node.committed
        if self.committed != committed {
            self.committed = committed
            self.onUpdate(.committed(committed))
            self.applyRemovals()
        }
        self.exchangeReports()
        self.count()
        self.planTimer()
    }

    private func applyRemovals() {
        for member in self.currentView.members where !self.node.isListed(member) { self.forget(member.name) }
        guard self.node.isRemoved, self.node.suspension != .removed else { return }
        self.logger.warning("this server was removed from its cluster", metadata: ["mend": "gotunnelctl leave"])
        self.handle(ClusterEvent.suspend(.removed))
        self.stop {}
        self.currentView.members = []
        self.currentView.leadership?.leader = nil
        self.onUpdate(.removed)
    }

    private func forget(_ name: ServerName) {
        self.currentView.members = self.node.listedMembers
        self.links.forget(name)
        self.onUpdate(.memberForgotten(name))
    }

    private func exchangeReports() {
        for name in self.reports.takeRecipients() { self.send(.duty(.report(self.reports.own)), to: name) }
        let isWaiting = (self.links.hasUndialledPeers || self.reports.mayHaveSettings) && self.node.committed == .zero
        if isWaiting != self.awaitsSettings {
            self.awaitsSettings = isWaiting
            self.onUpdate(.awaitsSettings(isWaiting))
        }
        self.signal.notify()
    }

    private func perform(_ action: ClusterAction) {
        switch action {
        case .send(let message, let name): self.send(message, to: name)
        case .store(let state, let ticket):
            self.disk?.write(state, ticket: ticket)
            if self.links.follow(state.state) { self.onUpdate(.timelineChanged) }
        case .etcd(let goal):
            self.etcdGoal = goal
            self.etcd?.pursue(goal)
        case .dial(let name): self.links.dialNow(name)
        case .memberChanged(let member):
            self.note(member)
            if member.name != self.node.configuration.name { self.links.learn(member) }
            self.onUpdate(.memberChanged(member))
            if !self.node.isListed(member) { self.forget(member.name) }
        case .memberForgotten(let name): self.forget(name)
        case .leadershipChanged(let leadership):
            self.note(leadership)
            self.onUpdate(.leadershipChanged(leadership))
        case .caughtUp(let name):
            self.logger.warning("this server led with an earlier state, and takes a peer's", metadata: ["peer": "\(name)"])
        case .answered(let id, let outcome):
            if let promise = self.requests.removeValue(forKey: id) {
                promise.succeed(outcome)
            } else {
                self.onUpdate(.answered(id: id, outcome))
            }
        case .portsChanged(let ports):
            self.statistics.assignments = ports.count
            self.onUpdate(.portsChanged(ports))
        case .recordsChanged(let changes): self.onUpdate(.recordsChanged(changes))
        case .entryChanged(let owner, let key, let record): self.onUpdate(.entryChanged(owner: owner, key, record))
        case .unbind(let port, let token): self.onUpdate(.unbind(port, token: token))
        case .challenge(let client, let instance): self.onUpdate(.challenge(client: client, instance: instance))
        case .spread(let count, let server): self.onUpdate(.spread(count, to: server))
        }
    }

    private func send(_ message: ClusterMessage, to name: ServerName) {
        var buffer = ByteBuffer()
        message.write(into: &buffer)
        switch message.channel {
        case .control: self.links.send(buffer, to: name)
        case .data: self.onUpdate(.send(buffer, to: name))
        }
    }

    /// A message that came by a data session.
    private func received(_ message: ByteBuffer, from name: ServerName) {
        var message = message
        do throws(WireError) {
            self.handle(.received(try ClusterMessage(reading: &message), from: name))
        } catch {
            self.logger.warning("peer broke the protocol", metadata: ["peer": "\(name)", "reason": "\(error)"])
        }
    }

    // MARK: Time

    private func planTimer() {
        guard !self.isStopped, let deadline = self.node.deadline else { return }
        let now = BootClock.now
        if let timerAt = self.timerAt, timerAt <= deadline, timerAt > now { return }
        self.timer?.cancel()
        self.timerAt = deadline
        let wait = max(0, deadline > now ? deadline.nanoseconds - now.nanoseconds : 0)
        self.timer = self.eventLoop.assumeIsolated().scheduleTask(in: .nanoseconds(wait)) { [weak self] in
            self?.timerAt = nil
            self?.handle(.timer)
        }
    }

    // MARK: Operators

    var view: ClusterView {
        var view = self.currentView
        view.suspension = self.node.suspension
        view.records = self.node.records
        view.waiting = self.node.waiting
        view.etcdEndpoint = self.node.etcdEndpoint
        view.committed = self.node.committed
        view.retired = self.node.retired
        view.refused = self.node.refused
        view.reports = self.reports.received
        view.linked = self.reports.linked
        view.reports[self.node.configuration.name] = self.reports.own
        if let error = self.diskError { view.waiting = [view.waiting, "\(error)"].compactMap(\.self).joined(separator: "; ") }
        return view
    }

    private var diskError: ClusterError? {
        self.reports.diskProblem(own: self.node.configuration.name).map { .diskFailed($0.server, problem: $0.problem) }
    }

    /// Sends a request to the current leader; fails if no leader answers in time.
    func ask(_ event: (_ id: UInt64) -> ClusterEvent) -> EventLoopFuture<RequestOutcome> {
        let promise = self.eventLoop.makePromise(of: RequestOutcome.self)
        guard !self.isStopped else {
            promise.fail(self.node.isRemoved ? ClusterError.suspended(.removed) : ClusterError.stopped)
            return promise.futureResult
        }
        self.lastID += 1
        let id = self.lastID
        self.requests[id] = promise
        self.handle(event(id))
        self.eventLoop.assumeIsolated().scheduleTask(in: Self.requestTimeout) { [weak self] in
            guard let self, let promise = self.requests.removeValue(forKey: id) else { return }
            self.handle(.withdraw(id: id))
            promise.fail(self.diskError ?? ClusterError.noLeader(waiting: self.node.waiting))
        }
        return promise.futureResult
    }

    // MARK: Logging and statistics

    private func note(_ member: MemberView) {
        self.currentView.members = self.node.listedMembers
        guard member.name != self.node.configuration.name, self.node.isListed(member) else { return }
        let metadata: Logger.Metadata = [
            "peer": "\(member.name)", "state": "\(member.state.rawValue)", "generation": "\(member.incarnation.generation)",
        ]
        switch member.state {
        case .dead: self.logger.warning("peer is dead", metadata: .event(.peerDead).merging(metadata) { $1 })
        case .alive, .suspect, .left, .restarting: self.logger.notice("peer changed", metadata: metadata)
        }
    }

    private func note(_ leadership: Leadership) {
        let before = self.currentView.leadership
        self.currentView.leadership = leadership
        if let before, before.engine != leadership.engine {
            self.logger.notice("cluster engine changed", metadata: ["engine": "\(leadership.engine.rawValue)"])
        }
        if before?.leader != leadership.leader { self.statistics.leaderChanges += 1 }
        guard before?.leader != leadership.leader || before?.role != leadership.role else { return }
        // A single server is always its own leader, which is not worth a notice.
        self.logger.log(
            level: self.node.configuration.peers.isEmpty ? .debug : .notice, "leadership changed",
            metadata: .event(.leaderChanged).merging([
                "role": "\(leadership.role.rawValue)", "leader": "\(leadership.leader ?? "none")", "term": "\(leadership.term)",
            ]) { $1 })
    }

    private func watchDisk() {
        let delay = self.disk?.delay(now: BootClock.now) ?? .zero
        if self.reports.own.diskProblem != nil, delay == .zero {
            self.reports.own.diskProblem = nil
            self.logger.notice("cluster state can be written again")
        } else if delay >= Self.slowDiskThreshold {
            self.logDiskFailure("a write has been pending for \(delay.inSeconds) s")
        }
    }

    private func diskFailed(_ problem: StateProblem) { self.logDiskFailure("\(problem)") }

    /// Not fatal: streams do not need the disk, and votes and assignments wait for it.
    private func logDiskFailure(_ reason: String) {
        guard self.reports.own.diskProblem == nil else { return }
        self.reports.own.diskProblem = reason
        self.logger.error(
            "cluster state cannot be written: this server neither votes nor assigns ports until it can; streams are not affected",
            metadata: .event(.stateNotWritten).with("reason", reason))
    }

    private func count() {
        self.statistics.members = self.currentView.members.reduce(into: [:]) { $0[$1.state, default: 0] += 1 }
        self.statistics.unansweredPeers = self.currentView.unanswered.count
        self.statistics.term = self.currentView.leadership?.term ?? 0
        self.statistics.isLeader = self.currentView.leadership?.role == .leader
        self.statistics.registryEntries = self.node.registry.entryCount
        self.statistics.policyDifferences = self.reports.policyDifferences
        self.onStatistics(self.statistics)
    }

    /// Round-trip times change constantly, so they are sampled once a second.
    private func refreshView() {
        guard !self.isStopped else { return }
        let trips = Dictionary(
            self.node.members.compactMap { member in self.links.roundTrip(member.name).map { (member.name, $0) } },
            uniquingKeysWith: { first, _ in first })
        self.currentView.roundTrips = trips
        self.currentView.unanswered = self.links.unanswered
        self.watchDisk()
        self.reports.repeatAll()
        self.exchangeReports()
        self.eventLoop.assumeIsolated().scheduleTask(in: .seconds(1)) { [weak self] in self?.refreshView() }
    }
}
