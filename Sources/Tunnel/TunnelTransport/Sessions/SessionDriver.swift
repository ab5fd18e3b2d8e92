import DequeModule
import NIOCore
import Support
import TunnelSession
import TunnelWire

/// Receives the events of a session.
package protocol SessionDelegate: AnyObject {
    /// The peer requests a stream: dial the target, then call `serve` or `refuse`.
    func session(_ session: SessionDriver, asks id: StreamID, for open: Open)
    func session(_ session: SessionDriver, received message: ControlMessage)
    /// The link is gone; the session waits for another.
    func session(_ session: SessionDriver, lostLink cause: LinkLoss)
    func session(_ session: SessionDriver, ended end: SessionEnd)
    /// The round trip was measured, or heartbeats became late or recovered.
    func session(_ session: SessionDriver, heartbeat: HeartbeatReport)
}

extension SessionDelegate {
    package func session(_ session: SessionDriver, heartbeat: HeartbeatReport) {}
}

/// The heartbeat state of a session's link.
package struct HeartbeatReport: Equatable, Sendable {
    /// Smoothed; nil until measured.
    package var roundTrip: Duration?
    /// Two heartbeats went unanswered.
    package var isLate: Bool
    /// When the last PING that was answered had been sent.
    package var answeredPing: Instant?

    package init(roundTrip: Duration?, isLate: Bool, answeredPing: Instant?) {
        self.roundTrip = roundTrip
        self.isLate = isLate
        self.answeredPing = answeredPing
    }
}

/// Runs one `Session`: moves bytes between its link and its streams' sockets, and manages its timers.
///
/// The driver makes no protocol decisions: it reports events to the session and carries out the results. Everything is on one
/// event loop, so nothing here blocks or hops.
package final class SessionDriver {
    package let environment: TransportEnvironment
    package weak var delegate: (any SessionDelegate)?
    /// Gets the peer's packets, those of one read at a time; without it they are ignored.
    package var onPackets: (([Packet]) -> Void)?
    /// Dials a lane by the way of the present link, and gives nil if that fails. Without it, this end opens no lane.
    package var dialLane: ((_ completion: @escaping (DialedLink?) -> Void) -> Void)?
    var session: Session
    var link: LinkHandler? {
        didSet {
            guard self.carrier == .main, (self.link == nil) != (oldValue == nil) else { return }
            self.environment.metrics.links.add(self.link == nil ? -1 : 1)
            if self.link == nil { self.lane?.close("the session has lost its link") }
        }
    }
    let carrier: PacketCarrier
    /// Shared by a session and its lane's. Nil until one may be needed.
    var lane: Lane?
    /// Read from and written to all its links.
    var linkBytes: Int = 0
    var busyWatch = BusyWatch()
    /// Nil until the link has been busy.
    var metering: LinkMetering?
    var locals: [StreamID: LocalStream] = [:]
    var dirty: [StreamSocket] = []
    /// Sockets that received FIN in this loop iteration and have not passed it on yet.
    var finishing: Deque<StreamSocket> = []
    var usage = SessionUsage()
    package var countedStreams: Int { self.usage.streams }
    /// Payload of the datagrams queued since the last pump.
    var unpumpedDatagramBytes = 0
    var workerLists = WorkerLists()
    var peerUpgrade: PeerUpgrade = .none
    /// Dials in progress for the peer's streams. Updated by the code that starts them.
    package var dials = 0
    /// OPENs received in this loop iteration.
    var requested: Deque<(id: StreamID, open: Open)> = []
    /// True while `requested` is being dispatched. Dials that connect at once get their channels afterwards.
    var isAnswering = false
    var unadopted: Deque<(id: StreamID, adopt: () -> Void)> = []
    var lastHeartbeat: HeartbeatReport?
    var pings = PendingPings()
    var openings = PendingOpens()
    let timer = TimerQueue.Timer()
    var isPumping = false
    var isPumpPlanned = false
    /// Local reads since the last scheduled pump, and whether the last iteration that had any reads had exactly one.
    var reads = 0
    var wasReadOnce = false
    /// A batch of input is being processed; writes wait until it is complete.
    var isReadingLink = false
    package private(set) var isEnded = false
    /// The session was handed to the next process.
    private(set) var isHandedOff = false
    #if FAULTS
    /// How often the timer fired, for tests.
    var timerFirings = 0
    #endif

    /// How often a session checks whether memory pressure has eased.
    static let pressurePoll = Duration.milliseconds(100)

    package init(side: SessionSide, configuration: SessionConfiguration, environment: TransportEnvironment) {
        self.environment = environment
        self.carrier = .main
        self.session = Session(side: side, configuration: configuration, now: environment.now)
    }

    /// Takes a thawed session, or a lane's.
    init(_ session: Session, environment: TransportEnvironment, carrier: PacketCarrier = .main) {
        self.carrier = carrier
        self.environment = environment
        self.session = session
    }

    /// Stops the driver after a handoff; all later events are ignored.
    func retire() {
        self.isEnded = true
        self.isHandedOff = true
        self.environment.timers.cancel(self.timer)
        self.dirty = []
        self.requested = []
        self.openings = PendingOpens()
        self.locals = [:]
        self.usage.replace(with: SessionUsage(), in: self.environment)
    }

    // MARK: Links

    /// Bytes of sequenced frames received, for a resume.
    package var received: UInt64 { self.session.received }
    package var isAttached: Bool { self.session.isAttached }
    package var isPeerDraining: Bool { self.session.isPeerDraining }
    /// Whether there is a link and heartbeats on it are answered.
    package var isResponsive: Bool { self.session.isResponsive(now: self.environment.now) }
    /// Whether the other end is in a live upgrade, or has only just returned from one.
    package var isPeerRestarting: Bool { self.peerUpgrade.isUnderWay(now: self.environment.now) }
    /// The time since the other end was last heard, also without a link.
    package var silence: Duration { self.session.silence(now: self.environment.now) }
    /// Whether there is a link and it is not writable.
    var isLinkBlocked: Bool { self.link.map { !$0.isWritable } ?? false }
    package var resumeWindow: Duration { self.session.resumeWindow }

    /// Drops the link, if any. Call before exchanging received counts for a new one.
    package func detachLink() {
        guard let link = self.link else { return }
        self.link = nil
        link.abandon()
        self.dispatchRequestedStreams()
        self.flushSockets()
        self.finishSockets()
        self.session.detach(now: self.environment.now)
        self.planTimer()
    }

    /// Drops the link after sending `closeFrame`.
    func detachLink(saying closeFrame: Close, _ link: LinkHandler) {
        self.link = nil
        self.close(link, saying: closeFrame)
        self.dispatchRequestedStreams()
        self.flushSockets()
        self.finishSockets()
    }

    /// Attaches a link; `unread` holds the bytes received after the handshake.
    func attach(_ link: LinkHandler, peerReceived: UInt64, unread: ByteBuffer) throws(WireError) {
        guard !self.isEnded else {
            self.decline(link, peerReceived: peerReceived, Close(.unknownSession, "the session has ended"))
            return
        }
        self.detachLink()
        self.workerLists.linkAttached()
        self.peerUpgrade.linkAttached(now: self.environment.now)
        let replayedBefore = self.session.replayedBytes
        let resumesBefore = self.session.resumes
        try self.session.attach(peerReceived: peerReceived, now: self.environment.now)
        if self.session.resumes > resumesBefore {
            self.environment.metrics.resumes.increment()
            self.environment.metrics.resumedBytes.increment(by: Int(self.session.replayedBytes - replayedBefore))
            self.environment.metrics.totals.resumed(bytes: self.session.replayedBytes - replayedBefore)
        }
        self.link = link
        link.limits.isPaced = self.session.configuration.isLowLatency
        link.setOwner(self)
        if unread.readableBytes > 0 { self.link(link, received: unread) }
        self.linkReadCompleted(link)
    }

    /// Ends the session, resets its streams, and sends CLOSE if there is a link. Complete streams still deliver their remaining
    /// bytes to the local program.
    package func end(_ reason: SessionEnd) {
        guard !self.isEnded else { return }
        self.isEnded = true
        self.environment.timers.cancel(self.timer)
        self.dirty = []
        self.requested = []
        self.openings = PendingOpens()
        let link = self.link
        self.link = nil
        if let link, let closeFrame = reason.closeFrame { self.close(link, saying: closeFrame) } else { link?.abandon() }
        self.finishSockets()
        self.resetStreams(sparing: reason.sparesStreams ? self.session.completeStreams() : [])
        self.usage.replace(with: SessionUsage(), in: self.environment)
        self.delegate?.session(self, ended: reason)
    }

    private func resetStreams(sparing complete: Set<StreamID>) {
        let streams = self.locals
        self.locals = [:]
        for id in streams.keys.sorted() {
            guard let stream = streams[id] else { continue }
            if complete.contains(id), let socket = stream.socket, socket.outlive(budget: self.environment.budget) { continue }
            self.countReset(.sessionEnded, of: stream)
            stream.abort()
            stream.report?(.ended(.reset(.sessionEnded)))
        }
    }

    // MARK: Control and status

    package func send(_ message: ControlMessage) {
        self.session.send(self.workerLists.shorten(message))
        self.planPump()
    }

    /// Sets how long this end waits for a new link. The peer is sent that value, or `announced` if given.
    package func setResumeWindow(_ window: Duration, announcing announced: Duration? = nil) {
        guard !self.isEnded else { return }
        self.session.setResumeWindow(window, announcing: announced, now: self.environment.now)
        self.planTimer()
        self.planPump()
    }

    /// Sends a PING now.
    package func probe() {
        self.session.probe()
        self.planPump()
    }

    /// Refuses new streams from the peer, and tells it how long the existing ones may continue.
    package func drain(deadline: Duration, reason: String) {
        self.session.drain(deadline: deadline, reason: reason)
        self.planPump()
    }

    /// Cancels the drain.
    package func undrain() {
        self.session.undrain()
        self.planPump()
    }

    /// Flows are not included: they never finish, so nothing should wait for them.
    package var streamCount: Int { max(0, self.locals.count - self.session.flowCount) }

    /// Whether the peer has yet to receive the end of some stream, possibly one that is already closed here. Ending the session
    /// now would truncate it.
    package var hasUnconfirmedData: Bool { !self.isEnded && self.session.hasUnconfirmedData }

    /// The number of streams for which `isCounted` returns true.
    package func streamCount(where isCounted: (_ destination: Destination, _ isOpenedHere: Bool) -> Bool) -> Int {
        self.locals.values.count { !$0.isFlow && isCounted($0.destination, $0.isOpenedHere) }
    }

    package func snapshot() -> SessionSnapshot {
        let now: Instant = self.environment.now
        let streams: Int = self.streamCount
        // Each `self.session.property` would copy the whole session.
        return { (session: inout Session) in
            SessionSnapshot(
                isAttached: session.isAttached, isSuspect: session.isSuspect(now: now), isPeerDraining: session.isPeerDraining,
                roundTrip: session.roundTrip, streams: streams, replayBytes: session.replayBytes, heldBytes: session.heldBytes,
                resumes: session.resumes, replayedBytes: session.replayedBytes,
                bytesReceived: session.received &+ session.unsequencedBytes.received,
                bytesSent: session.sent &+ session.unsequencedBytes.sent)
        }(&self.session)
    }

    package func streamSnapshots() -> [StreamSnapshot] {
        let now = self.environment.now
        return self.locals.keys.sorted().compactMap { id in
            guard let stream = self.locals[id] else { return nil }
            return StreamSnapshot(
                id: id, destination: stream.destination, transport: stream.open.transport, source: stream.source,
                isPod: stream.open.isPod, isOpenedHere: stream.isOpenedHere, isOpen: stream.isOpen, age: now - stream.since,
                bytesFromLocal: stream.socket?.bytesRead ?? stream.flow?.bytesRead ?? 0,
                bytesToLocal: stream.socket?.bytesWritten ?? stream.flow?.bytesWritten ?? 0)
        }
    }

    // MARK: Streams

    /// Opens a stream for a local connection. `report` is called once, possibly before this returns; on failure the connection
    /// has been reset by then.
    package func open(_ open: Open, for end: any LocalEnd, report: @escaping (OpenOutcome) -> Void) {
        do throws(Refusal) {
            let id = try self.request(open) { progress in
                if case .ended(let outcome) = progress { report(outcome) }
            }
            self.connect(end, to: id)
        } catch {
            end.abandon()
            report(.refused(error))
        }
    }

    /// Requests a stream that has no local connection yet. `report` gets `accepted` and finally the outcome, never before this
    /// returns. On `opened` it must call `adopt`, or the stream is cancelled.
    package func request(_ open: Open, report: @escaping (OpenProgress) -> Void) throws(Refusal) -> StreamID {
        let id: StreamID
        let now = self.environment.now
        do throws(Refusal) {
            guard !self.isEnded else { throw Refusal(.unreachable, "the session has ended") }
            self.session.pressure = self.environment.budget.pressure
            id = open.transport == .udp ? try self.session.openFlow(open, now: now) : try self.session.open(open)
        } catch {
            self.environment.metrics.refused(error.code)
            throw error
        }
        let metrics = self.environment.metrics
        (open.transport == .udp ? metrics.datagrams.flowsOpened : metrics.streamsOpenedLocally).increment()
        self.locals[id] = LocalStream(report: report, open: open, isOpenedHere: true, since: now)
        self.openings.add(id, now: now)
        self.planPump()
        return id
    }

    /// Attaches the local connection of a stream from `request`.
    package func adopt(_ id: StreamID, _ end: any LocalEnd) {
        guard self.locals[id] != nil else {
            end.abandon()
            return
        }
        self.connect(end, to: id)
        self.planPump()
    }

    func connect(_ end: any LocalEnd, to id: StreamID) {
        if let socket = end as? StreamSocket {
            self.locals[id]?.socket = socket
            if socket.isRelay { self.session.markRelay(id) }
            socket.attach(to: self, as: id)
        } else if let flow = end as? Flow {
            flow.attach(to: self, as: id)
            self.deliverEarly(id, to: flow)
        }
    }

    /// RESET is how every flow ends, so it is counted for TCP only.
    func countReset(_ code: ResetCode, of stream: LocalStream) {
        if !stream.isFlow { self.environment.metrics.reset(code) }
    }

    /// Cancels a stream from `request`; its `report` is not called again.
    package func cancel(_ id: StreamID) {
        guard let stream = self.locals.removeValue(forKey: id) else { return }
        self.countReset(.cancelled, of: stream)
        self.session.reset(id, .cancelled)
        self.planPump()
    }

    /// Resets the streams that `isAffected` selects, as when a destination is no longer allowed or a drain has timed out.
    ///
    /// - Parameter isAffected: called with a stream's destination and whether it is relayed to another session of this process. A
    ///   stream that is not open yet counts as relayed, because it may be.
    package func resetStreams(
        _ code: ResetCode, where isAffected: (Destination, _ isPassedOn: Bool) -> Bool = { _, _ in true }
    ) {
        self.finishSockets()
        let affected = self.locals.filter { isAffected($1.destination, $1.isRelay ?? !$1.isOpen) }
        self.resetStreams(affected.keys.sorted(), code)
    }

    /// Resets the streams that a policy no longer allows, selected by their OPEN.
    package func withdrawStreams(where isAffected: (Open, _ isOpenedHere: Bool) -> Bool) {
        self.finishSockets()
        self.resetStreams(self.locals.filter { isAffected($1.open, $1.isOpenedHere) }.keys.sorted(), .withdrawn)
    }

    func resetStreams(_ ids: [StreamID], _ code: ResetCode) {
        for id in ids {
            guard let stream = self.locals.removeValue(forKey: id) else { continue }
            self.countReset(code, of: stream)
            self.session.reset(id, code)
            stream.abort()
            stream.report?(.ended(.reset(code)))
        }
        self.planPump()
    }
}
