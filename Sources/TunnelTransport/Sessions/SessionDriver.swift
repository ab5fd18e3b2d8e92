import DequeModule
import NIOCore
import Support
import TunnelSession
import TunnelWire

/// What a session asks of its process.
package protocol SessionDelegate: AnyObject {
    /// The peer wants a stream: dial, then call `serve` or `refuse`.
    func session(_ session: SessionDriver, asks id: StreamID, for open: Open)
    func session(_ session: SessionDriver, received message: ControlMessage)
    /// The link is gone; the session waits for another.
    func session(_ session: SessionDriver, lostLink cause: LinkLoss)
    func session(_ session: SessionDriver, ended end: SessionEnd)
    /// The round trip was measured, or heartbeats go unanswered, or no longer.
    func session(_ session: SessionDriver, heartbeat: HeartbeatReport)
}

extension SessionDelegate {
    package func session(_ session: SessionDriver, heartbeat: HeartbeatReport) {}
}

/// What the heartbeat of a session's link says.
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

/// Runs one `Session`: moves bytes between its link and its streams' sockets, and keeps its timers.
///
/// Holds no protocol decisions: it hands over what happened and does what the session says. Everything is on one event
/// loop, so nothing here waits or hops.
package final class SessionDriver {
    package let environment: TransportEnvironment
    package weak var delegate: (any SessionDelegate)?
    var session: Session
    var link: LinkHandler?
    var locals: [StreamID: LocalStream] = [:]
    var dirty: [StreamSocket] = []
    /// Sockets whose peer has finished in this turn of the loop, and whose programs have not been told yet.
    var finishing: Deque<StreamSocket> = []
    var chargedBytes = 0
    var countedStreams = 0
    var countedReplay = 0
    /// Local connections that are being made for the peer; counted by whoever makes them.
    package var dials = 0
    /// Streams that the peer asked for in this turn of the loop.
    var requested: Deque<(id: StreamID, open: Open)> = []
    /// They are being dialled, and those that stand at once have their channels made afterwards.
    var isAnswering = false
    var unadopted: Deque<(id: StreamID, adopt: () -> Void)> = []
    var lastHeartbeat: HeartbeatReport?
    /// Streams opened here that are not answered yet, the oldest first.
    var openings: Deque<(id: StreamID, deadline: Instant)> = []
    var timer: NIOScheduledCallback?
    var timerAt: Instant?
    var isPumping = false
    var isPumpPlanned = false
    /// How often local connections were read since the last planned pump, and whether it was once when they were read last.
    var reads = 0
    var wasReadOnce = false
    /// The events of a batch of bytes are being handled: nothing is written until all of them are known.
    var isReadingLink = false
    package private(set) var isEnded = false
    /// Another process has the session.
    private(set) var isHandedOff = false
    #if FAULTS
    /// How often the timer went off, for tests.
    var timerFirings = 0
    #endif

    /// How long an OPEN may stay unanswered, a broken link included; then the local connection is reset.
    static let openTimeout = Duration.seconds(10)
    /// How often a session looks again whether memory has become free.
    static let pressurePoll = Duration.milliseconds(100)

    package init(side: SessionSide, configuration: SessionConfiguration, environment: TransportEnvironment) {
        self.environment = environment
        self.session = Session(side: side, configuration: configuration, now: environment.now)
    }

    /// Goes on with a session of another process.
    init(_ session: Session, environment: TransportEnvironment) {
        self.environment = environment
        self.session = session
    }

    /// Nothing that happens from now on counts: the session goes on elsewhere.
    func retire() {
        self.isEnded = true
        self.isHandedOff = true
        self.timer?.cancel()
        self.dirty = []
        self.requested = []
        self.openings = []
        self.locals = [:]
        self.environment.budget.adjust(by: -self.chargedBytes)
        self.chargedBytes = 0
        self.count(streams: 0, replay: 0)
    }

    // MARK: Links

    /// Bytes of sequenced frames received, for a resume.
    package var received: UInt64 { self.session.received }
    package var isAttached: Bool { self.session.isAttached }
    /// Whether there is a link and heartbeats on it are answered.
    package var isResponsive: Bool { self.session.isAttached && !self.session.isSuspect(now: self.environment.now) }
    /// Whether there is a link that takes nothing at present.
    var isLinkBlocked: Bool { self.link.map { !$0.isWritable } ?? false }
    package var resumeWindow: Duration { self.session.resumeWindow }

    /// The link, if there is one, carries nothing any more. Called before counts are exchanged for a new one.
    package func detachLink() {
        guard let link = self.link else { return }
        self.link = nil
        self.environment.metrics.links.decrement()
        link.abandon()
        self.dispatchRequestedStreams()
        self.flushSockets()
        self.finishSockets()
        self.session.detach(now: self.environment.now)
        self.planTimer()
    }

    /// The same, and the other end is told why first.
    func detachLink(saying closeFrame: Close, _ link: LinkHandler) {
        self.link = nil
        self.environment.metrics.links.decrement()
        self.close(link, saying: closeFrame)
        self.dispatchRequestedStreams()
        self.flushSockets()
        self.finishSockets()
    }

    /// A link carries the session from now on; `unread` are bytes that came behind the handshake.
    func attach(_ link: LinkHandler, peerReceived: UInt64, unread: ByteBuffer) throws(WireError) {
        guard !self.isEnded else {
            return self.decline(link, peerReceived: peerReceived, Close(.unknownSession, "the session has ended"))
        }
        self.detachLink()
        let replayedBefore = self.session.replayedBytes
        let resumesBefore = self.session.resumes
        try self.session.attach(peerReceived: peerReceived, now: self.environment.now)
        if self.session.resumes > resumesBefore {
            self.environment.metrics.resumes.increment()
            self.environment.metrics.resumedBytes.increment(by: Int64(self.session.replayedBytes - replayedBefore))
            self.environment.metrics.totals.resumed(bytes: self.session.replayedBytes - replayedBefore)
        }
        self.link = link
        self.environment.metrics.links.increment()
        link.isPaced = self.session.configuration.isLowLatency
        link.setOwner(self)
        if unread.readableBytes > 0 { self.link(link, received: unread) }
        self.linkReadCompleted(link)
    }

    /// Ends the session: its streams are reset, the peer is told if there is a link. Programs that only have to take the rest of what has
    /// arrived for them still get it.
    package func end(_ reason: SessionEnd) {
        guard !self.isEnded else { return }
        self.isEnded = true
        self.timer?.cancel()
        self.dirty = []
        self.requested = []
        self.openings = []
        let link = self.link
        self.link = nil
        if link != nil { self.environment.metrics.links.decrement() }
        if let link, let closeFrame = reason.closeFrame { self.close(link, saying: closeFrame) } else { link?.abandon() }
        self.finishSockets()
        self.resetStreams(sparing: reason.sparesStreams ? self.session.completeStreams() : [])
        self.environment.budget.adjust(by: -self.chargedBytes)
        self.chargedBytes = 0
        self.count(streams: 0, replay: 0)
        self.delegate?.session(self, ended: reason)
    }

    private func resetStreams(sparing complete: Set<StreamID>) {
        let streams = self.locals
        self.locals = [:]
        for id in streams.keys.sorted() {
            guard let stream = streams[id] else { continue }
            if complete.contains(id), let socket = stream.socket, socket.outlive(budget: self.environment.budget) { continue }
            self.environment.metrics.reset(.sessionEnded)
            stream.socket?.abort()
            stream.report?(.ended(.reset(.sessionEnded)))
        }
    }

    // MARK: Control and status

    package func send(_ message: ControlMessage) {
        self.session.send(message)
        self.planPump()
    }

    /// How long this end will look for a new link when this one breaks; the peer is told that, or `announced`.
    package func setResumeWindow(_ window: Duration, announcing announced: Duration? = nil) {
        guard !self.isEnded else { return }
        self.session.setResumeWindow(window, announcing: announced, now: self.environment.now)
        self.planTimer()
        self.planPump()
    }

    /// Finds out whether the other end still answers.
    package func probe() {
        self.session.probe()
        self.planPump()
    }

    /// No new streams from the peer; it is told how long the old ones have.
    package func drain(deadline: Duration, reason: String) {
        self.session.drain(deadline: deadline, reason: reason)
        self.planPump()
    }

    /// The drain was called off.
    package func undrain() {
        self.session.undrain()
        self.planPump()
    }

    package var streamCount: Int { self.locals.count }

    /// Whether the other end still lacks something of streams that may not be counted any more: to end the session now would cut them short.
    package var hasUnconfirmedData: Bool { !self.isEnded && self.session.hasUnconfirmedData }

    /// How many streams `isCounted` picks by where they lead and whether this end has opened them.
    package func streamCount(where isCounted: (_ destination: Destination, _ isOpenedHere: Bool) -> Bool) -> Int {
        self.locals.values.count { isCounted($0.destination, $0.isOpenedHere) }
    }

    package func snapshot() -> SessionSnapshot {
        let now = self.environment.now
        return SessionSnapshot(
            isAttached: self.session.isAttached, isSuspect: self.session.isSuspect(now: now),
            isPeerDraining: self.session.isPeerDraining, roundTrip: self.session.roundTrip,
            streams: self.locals.count, replayBytes: self.session.replayBytes, heldBytes: self.session.heldBytes,
            resumes: self.session.resumes, replayedBytes: self.session.replayedBytes,
            bytesReceived: self.session.received, bytesSent: self.session.sent)
    }

    package func streamSnapshots() -> [StreamSnapshot] {
        let now = self.environment.now
        return self.locals.keys.sorted().compactMap { id in
            guard let stream = self.locals[id] else { return nil }
            return StreamSnapshot(
                id: id, destination: stream.destination, source: stream.source, isOpenedHere: stream.isOpenedHere,
                isOpen: stream.isOpen, age: now - stream.since, bytesFromLocal: stream.socket?.bytesRead ?? 0,
                bytesToLocal: stream.socket?.bytesWritten ?? 0)
        }
    }

    // MARK: Streams

    /// Opens a stream for a local connection. `report` is called once, possibly before this returns; unless the stream
    /// was opened, the connection has been reset by then.
    package func open(_ open: Open, for socket: StreamSocket, report: @escaping (OpenOutcome) -> Void) {
        do throws(Refusal) {
            let id = try self.request(open) { progress in
                if case .ended(let outcome) = progress { report(outcome) }
            }
            self.connect(socket, to: id)
        } catch {
            socket.abort()
            report(.refused(error))
        }
    }

    /// Asks for a stream that has no local connection yet. `report` is told of `accepted` and, last, how it ended; never
    /// before this returns. On `opened` it must call `adopt`, or the stream is withdrawn.
    package func request(_ open: Open, report: @escaping (OpenProgress) -> Void) throws(Refusal) -> StreamID {
        let id: StreamID
        do throws(Refusal) {
            guard !self.isEnded else { throw Refusal(.unreachable, "the session has ended") }
            self.session.pressure = self.environment.budget.pressure
            id = try self.session.open(open)
        } catch {
            self.environment.metrics.refused(error.code)
            throw error
        }
        self.environment.metrics.streamsOpenedLocally.increment()
        let now = self.environment.now
        self.locals[id] = LocalStream(report: report, open: open, isOpenedHere: true, since: now)
        self.openings.append((id, now + Self.openTimeout))
        self.planPump()
        return id
    }

    /// The local connection of a stream that was asked for with `request`.
    package func adopt(_ id: StreamID, _ socket: StreamSocket) {
        guard self.locals[id] != nil else { return socket.abort() }
        self.connect(socket, to: id)
        self.planPump()
    }

    func connect(_ socket: StreamSocket, to id: StreamID) {
        self.locals[id]?.socket = socket
        if socket.isRelay { self.session.markRelay(id) }
        socket.attach(to: self, as: id)
    }

    /// Withdraws what was asked for with `request`; `report` is not called any more.
    package func cancel(_ id: StreamID) {
        guard self.locals.removeValue(forKey: id) != nil else { return }
        self.environment.metrics.reset(.cancelled)
        self.session.reset(id, .cancelled)
        self.planPump()
    }

    /// Ends the streams that `isAffected` picks: what they lead to is no longer allowed, or a drain is over.
    ///
    /// - Parameter isAffected: told where a stream leads, and whether it is passed on to another session of this process, or may be: it is not
    ///   open yet.
    package func resetStreams(
        _ code: ResetCode, where isAffected: (Destination, _ isPassedOn: Bool) -> Bool = { _, _ in true }
    ) {
        self.finishSockets()
        let affected = self.locals.filter { isAffected($1.destination, $1.socket?.isRelay ?? !$1.isOpen) }
        self.resetStreams(affected.keys.sorted(), code)
    }

    func resetStreams(_ ids: [StreamID], _ code: ResetCode) {
        for id in ids {
            guard let stream = self.locals.removeValue(forKey: id) else { continue }
            self.environment.metrics.reset(code)
            self.session.reset(id, code)
            stream.socket?.abort()
            stream.report?(.ended(.reset(code)))
        }
        self.planPump()
    }
}
