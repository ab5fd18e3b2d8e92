import NIOCore
import Support
import TunnelWire

/// How a control link ended.
package enum PeerLinkEnd: Equatable, Sendable, CustomStringConvertible {
    /// The peer sent CLOSE: it is shutting down, or does not want this link.
    case announced(Close)
    /// The connection was reset, or closed without a CLOSE frame; the peer may have crashed.
    case broken(String)
    /// Nothing was received within `PeerPace.silence`.
    case silent
    case violation(WireError)

    package var description: String {
        switch self {
        case .announced(let close): "closed by the peer: \(close.reason)"
        case .broken(let reason): "connection lost: \(reason)"
        case .silent: "heartbeat timeout"
        case .violation(let error): "the peer broke the protocol (\(error))"
        }
    }
}

/// Receives the messages of a control link. Called on its event loop.
package protocol PeerLinkOwner: AnyObject {
    func link(_ link: PeerLink, received message: ByteBuffer)
    /// Not called after `close`.
    func link(_ link: PeerLink, ended end: PeerLinkEnd)
}

/// An authenticated control link between two servers. Each message is sent at once or dropped.
///
/// Nothing is acknowledged or replayed. PINGs keep the link alive and measure its round trip. Bound to the control plane's event
/// loop.
package final class PeerLink {
    /// The peer's authenticated HELLO.
    package let peer: Hello
    /// Whether this end opened the connection.
    package let isDialed: Bool
    /// The other end's address, for logs and status.
    package let remoteAddress: String
    package private(set) var isEnded = false
    private let link: LinkHandler
    private let eventLoop: any EventLoop
    private let pace: PeerPace
    private weak var owner: (any PeerLinkOwner)?
    private var decoder = FrameDecoder()
    private var liveness: PeerLiveness
    private var unread: ByteBuffer
    private var isStarted = false
    private var pongMark: UInt64?
    private var timer: Scheduled<Void>?

    /// The limit on the kernel's unsent bytes. Messages queued behind more would be stale on arrival.
    private static let unsentBound = 16_384

    init(
        _ link: LinkHandler, peer: Hello, isDialed: Bool, eventLoop: any EventLoop, pace: PeerPace, unread: ByteBuffer
    ) {
        self.link = link
        self.peer = peer
        self.isDialed = isDialed
        self.remoteAddress = link.remoteAddress?.shortText ?? "unknown"
        self.eventLoop = eventLoop
        self.pace = pace
        self.unread = unread
        self.liveness = PeerLiveness(pace, now: .now)
        link.setOption(LinkOptions.notSentLowWaterOption, Self.unsentBound)
        // Keeps the kernel from retransmitting on a dead link long after this process has closed it.
        link.setOption(LinkOptions.userTimeoutOption, Int(clamping: pace.silence.wholeMilliseconds * 2))
    }

    /// Smoothed; nil until the first PING was answered.
    package var roundTrip: Duration? { self.liveness.roundTrip }

    /// Whether a PING is overdue, so messages may be getting lost.
    package var isLate: Bool { self.liveness.isLate }

    var closeFuture: EventLoopFuture<Void>? { self.link.closeFuture }

    /// Whether `send` would accept a message now.
    package var isWritable: Bool { !self.isEnded && self.link.isWritable }

    /// Starts delivering messages to `owner`, which is not retained. Those already received are delivered before this returns.
    package func start(_ owner: any PeerLinkOwner) {
        guard !self.isStarted, !self.isEnded else { return }
        self.isStarted = true
        self.owner = owner
        self.link.setOwner(self)
        var early = ByteBuffer()
        swap(&early, &self.unread)
        self.liveness = PeerLiveness(self.pace, now: .now)
        if early.readableBytes > 0 { self.link(self.link, received: early) }
        self.linkReadCompleted(self.link)
        self.timerFired()
    }

    /// Sends a message of at most ``ClusterLimits/controlMessage`` bytes. Drops it and returns false if the link is not writable:
    /// it would arrive late, and later messages supersede it.
    package func send(_ message: ByteBuffer) -> Bool {
        assert(message.readableBytes <= ClusterLimits.controlMessage, "a control message has to fit one frame")
        guard self.isWritable, message.readableBytes <= ClusterLimits.controlMessage else { return false }
        self.link.write(ClusterFrame(message).frame())
        self.link.flush()
        return true
    }

    /// Sends `close` and closes the link. The owner is not notified.
    package func close(_ close: Close) {
        guard self.finish() else { return }
        self.link.close(close)
    }

    func closeUnlessStarted() {
        if !self.isStarted { self.close(Close(.busy, "this server is not accepting the link now")) }
    }

    /// - Parameter closing: closes the connection if it is still open. It may call `linkClosed` synchronously.
    private func end(_ end: PeerLinkEnd, closing: (LinkHandler) -> Void = { _ in }) {
        let owner = self.owner
        guard self.finish() else { return }
        closing(self.link)
        owner?.link(self, ended: end)
    }

    /// Returns true the first time.
    private func finish() -> Bool {
        guard !self.isEnded else { return false }
        self.isEnded = true
        self.timer?.cancel()
        self.timer = nil
        self.owner = nil
        return true
    }

    // MARK: Time

    private func timerFired() {
        guard !self.isEnded else { return }
        let now = Instant.now
        switch self.liveness.tick(now: now) {
        case .silent:
            self.end(.silent) { $0.abandon() }
            return
        case .pingDue where self.link.isWritable:
            self.link.write(LinkFrames.ping(UInt64(bitPattern: now.nanoseconds)))
            self.link.flush()
        case .pingDue, .fine: break
        }
        let delay = max(1_000_000, self.liveness.nextTick.nanoseconds - now.nanoseconds)
        self.timer = self.eventLoop.assumeIsolated().scheduleTask(in: .nanoseconds(delay)) { [weak self] in self?.timerFired() }
    }
}

extension PeerLink: LinkOwner {
    func link(_ link: LinkHandler, received bytes: ByteBuffer) {
        guard !self.isEnded else { return }
        self.liveness.heard(now: .now)
        self.decoder.feed(bytes)
        do {
            while !self.isEnded, let frame = try self.decoder.next() { try self.handle(frame) }
        } catch {
            self.end(.violation(error)) { $0.close(Close(.protocolViolation, error.description)) }
        }
    }

    private func handle(_ frame: DecodedFrame) throws(WireError) {
        guard case .frame(let header, var payload) = frame else {
            throw WireError(.unexpected, "stream data on a control link")
        }
        switch header.type {
        case .cluster: self.owner?.link(self, received: try ClusterFrame(reading: &payload).message)
        case .ping: self.pongMark = try payload.readWire(UInt64.self, "mark")
        case .pong:
            let mark = Instant(nanoseconds: Int64(bitPattern: try payload.readWire(UInt64.self, "mark")))
            self.liveness.answered(mark: mark, now: .now)
        case .close:
            let close = try Close(reading: &payload)
            self.end(.announced(close)) { $0.close(nil, cause: .closedByPeer(close)) }
        default:
            throw WireError(.unexpected, "frame type \(header.code) on a control link")
        }
    }

    func linkReadCompleted(_ link: LinkHandler) {
        guard !self.isEnded, self.link.isWritable, let mark = self.pongMark.take() else { return }
        self.link.write(LinkFrames.pong(mark))
        self.link.flush()
    }

    func linkBecameWritable(_ link: LinkHandler) { self.linkReadCompleted(link) }

    func linkClosed(_ link: LinkHandler, cause: LinkLoss) {
        switch cause {
        case .closedByPeer(let close): self.end(.announced(close))
        case .broken(let reason): self.end(.broken(reason))
        case .silent: self.end(.silent)
        case .closedHere: self.end(.broken("closed locally"))
        }
    }
}
