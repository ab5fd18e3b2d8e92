import NIOCore
import Support
import TLSAPI
import TunnelSession
import TunnelWire

/// Receives the bytes and events of an authenticated link.
protocol LinkOwner: AnyObject {
    func link(_ link: LinkHandler, received bytes: ByteBuffer)
    /// The end of a batch of reads, so responses can be written together.
    func linkReadCompleted(_ link: LinkHandler)
    func linkBecameWritable(_ link: LinkHandler)
    func linkClosed(_ link: LinkHandler, cause: LinkLoss)
}

/// How a link ended.
package enum LinkLoss: Equatable, Sendable, CustomStringConvertible {
    /// The peer sent CLOSE.
    case closedByPeer(Close)
    /// The connection was reset, or closed without a CLOSE frame.
    case broken(String)
    /// Nothing was received within the heartbeat timeout.
    case silent
    /// This side closed it.
    case closedHere

    package var description: String {
        switch self {
        case .closedByPeer(let close): "closed by the other end: \(close.reason)"
        case .broken(let reason): "connection lost: \(reason)"
        case .silent: "heartbeat timeout"
        case .closedHere: "closed locally"
        }
    }
}

/// The last handler of an authenticated link: bytes in, frames out. Bound to the session's event loop.
final class LinkHandler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private weak var owner: (any LinkOwner)?
    /// Nil until someone asks for the line's losses.
    var lossWatch: LossWatch?
    private var context: ChannelHandlerContext?
    private var joined: ByteBuffer
    private var isJoinedWritten = false
    private var lossCause: LinkLoss?
    var limits = LinkLimits()
    /// Nil unless the link has changed to CUBIC.
    private var cubic: CongestionControl.Cubic?
    private var sendBuffer = SocketBuffer(.send)
    private var receiveBuffer = SocketBuffer(.receive)
    private var unsent: UnsentBound { self.limits.unsent }
    /// The kernel's send queue is above the bound although the socket is still writable.
    private var isHeldBack = false
    /// An upper bound on the kernel's unsent bytes: the last measurement plus everything written since.
    private var heldAtMost = 0

    /// Frames up to this size are coalesced, because a separate TLS record costs more than the copy.
    private static let joinedFrame = 2_048
    private static let joinedTotal = 16_384
    /// Bounds on the interval for polling the send queue, which is a quarter of the time since it last shrank.
    private static let pollInterval = TimeAmount.milliseconds(2)...TimeAmount.milliseconds(32)

    init(allocator: ByteBufferAllocator) {
        // Grows on demand: most links of a fleet carry only heartbeats.
        self.joined = allocator.buffer(capacity: 128)
    }

    func setOwner(_ owner: any LinkOwner) { self.owner = owner }

    var isWritable: Bool { !self.isHeldBack && self.context?.channel.isWritable ?? false }

    /// The time since the kernel last received data, whether or not it was read.
    var quietTime: Duration? { self.context.flatMap { TCPInfo.of($0.channel)?.quietTime } }

    private var path: TCPSample? { self.context.flatMap { TCPInfo.of($0.channel)?.path } }

    /// Adds the socket's part. Nil if the link is closed, or the kernel is too old.
    func complete(_ partial: LinkReading) -> LinkReading? {
        guard let channel = self.context?.channel, let info = TCPInfo.of(channel), let path = info.path,
            let sending = info.sending
        else { return nil }
        var reading: LinkReading = partial
        reading.delivered = path.delivered
        reading.segments = sending.segments
        reading.retransmissions = sending.retransmissions
        reading.deliveryRate = sending.deliveryRate
        reading.roundTrip = path.roundTrip
        reading.shortestRoundTrip = path.shortestRoundTrip
        reading.isBacklogged = partial.isBacklogged || sending.unsent > 0
        reading.hasFlight = sending.inFlight > 2 * path.segment
        if let window = sending.peerWindow { reading.isPeerWindowFull = 3 * sending.inFlight >= 2 * window }
        reading.isSendBufferFull = SocketBuffer.isSendBufferFull(of: channel)
        return reading
    }

    /// Whether the link is so fast that waiting behind 64 KiB is negligible.
    var isFast: Bool { self.unsent.isFast }

    /// Call when the link becomes writable, even if there is nothing to write.
    func drained(now: Instant) { self.limits.drained(now: now) }

    /// Bytes to write before checking writability again.
    var batch: Int { self.unsent.queue.upperBound }

    /// Nil once the connection is closed.
    var closeFuture: EventLoopFuture<Void>? { self.context?.channel.closeFuture }

    var remoteAddress: SocketAddress? { self.context?.channel.linkOrigin.source }

    /// Of the TCP connection, which may end at a proxy or front.
    var socketAddresses: (local: SocketAddress, remote: SocketAddress)? {
        guard let local = self.context?.localAddress, let remote = self.context?.remoteAddress else { return nil }
        return (local, remote)
    }

    /// Sets a socket option, if the connection is still open.
    func setOption(_ option: ChannelOptions.Types.SocketOption, _ value: Int) {
        self.context?.channel.setOptionIfPossible(option, value: value)
    }

    /// Writes a frame without flushing.
    func write(_ frame: ByteBuffer) {
        guard frame.readableBytes <= Self.joinedFrame else {
            self.writeJoined()
            self.context?.write(self.wrapOutboundOut(frame), promise: nil)
            return
        }
        if self.joined.readableBytes + frame.readableBytes > Self.joinedTotal { self.writeJoined() }
        if self.isJoinedWritten {
            // After a flush the storage is uniquely owned again, so this does not allocate.
            self.joined.clear()
            self.isJoinedWritten = false
        }
        self.joined.writeImmutableBuffer(frame)
    }

    /// Flushes pending writes. `bytes` is the size of the frames written, used to measure the link's rate.
    @discardableResult
    func flush(
        bytes: Int = 0, load: LinkLoad = .open, now: Instant? = nil, siblingRate: (Double) -> Double = { _ in 0 }
    ) -> AlgorithmChoice.Actions {
        self.writeJoined()
        self.context?.flush()
        guard let now else { return .init() }
        // TLS adds up to 29 bytes to each record of 16 KiB or less.
        self.heldAtMost += bytes + bytes / 256 + 64
        self.holdBack()
        let isWritable: Bool = self.isWritable
        var actions = AlgorithmChoice.Actions()
        self.changeLimits {
            actions = $0.wrote(
                bytes, isWritable: isWritable, load: load, now: now, unsentBytes: { self.heldByKernel ?? 0 },
                sample: { self.path }, siblingRate: siblingRate)
        }
        if self.sendBuffer.isDue(after: bytes), let channel = self.context?.channel { self.sendBuffer.check(channel) }
        if actions.restartsSlowStart, self.limits.hasChangedToCubic, let descriptor = self.context?.channel.descriptor {
            CongestionControl.restartSlowStart(on: descriptor)
        }
        return actions
    }

    /// Applies the limits that have changed to the channel.
    private func changeLimits(_ change: (inout LinkLimits) -> Void) {
        let before: (bound: UnsentBound, rate: Int?) = (self.unsent, self.limits.pacingRate)
        change(&self.limits)
        if self.limits.hasChangedToCubic != (self.cubic != nil) { self.changeAlgorithm() }
        if self.limits.pacingRate != before.rate {
            self.setOption(LinkOptions.pacingRateOption, self.limits.pacingRate ?? LinkOptions.unlimitedRate)
        }
        guard self.unsent != before.bound else { return }
        let channel: (any Channel)? = self.context?.channel
        channel?.setOptionIfPossible(LinkOptions.notSentLowWaterOption, value: self.unsent.bytes)
        let queue = self.unsent.queue
        channel?.setOptionIfPossible(.writeBufferWaterMark, value: .init(low: queue.lowerBound, high: queue.upperBound))
    }

    private func changeAlgorithm() {
        guard let descriptor = self.context?.channel.descriptor else { return }
        let wantsCubic: Bool = self.limits.hasChangedToCubic
        let hasChanged: Bool = CongestionControl.change(to: wantsCubic ? .cubic : .bbr, on: descriptor)
        self.cubic = wantsCubic && hasChanged ? CongestionControl.Cubic() : nil
        if !hasChanged { self.limits.choice = nil }
    }

    /// The kernel checks TCP_NOTSENT_LOWAT only when it starts a new socket buffer, and fills the last one up to 64 KiB, which
    /// takes 100 ms on a slow, lossy link. So measure the send queue, and stop writing until it is down to half the bound.
    private func holdBack() {
        guard !self.isHeldBack, !self.unsent.isFast, self.heldAtMost > self.unsent.bytes, let held = self.heldByKernel else {
            return
        }
        self.heldAtMost = held
        guard held > self.unsent.bytes else { return }
        self.isHeldBack = true
        self.pollSendQueue(last: held, since: .now())
    }

    /// `last` is the queue length at the previous poll, and `since` is when it last shrank.
    private func pollSendQueue(last: Int, since: NIODeadline) {
        // There may be a thousand such links, so do not poll before the queue can have drained.
        let needed = TimeAmount.nanoseconds(self.limits.time(for: last - self.unsent.bytes / 2).wholeNanoseconds)
        let wait = max(needed, TimeAmount.nanoseconds((NIODeadline.now() - since).nanoseconds / 4))
        let bounded = min(max(wait, Self.pollInterval.lowerBound), Self.pollInterval.upperBound)
        self.context?.eventLoop.assumeIsolated().scheduleTask(in: bounded) {
            let held = self.heldByKernel
            if let held, held > self.unsent.bytes / 2 {
                return self.pollSendQueue(last: held, since: held < last ? .now() : since)
            }
            if let held { self.heldAtMost = held }
            if held == 0 { self.changeLimits { $0.ranDry(on: self.path) } }
            self.isHeldBack = false
            if self.isWritable { self.owner?.linkBecameWritable(self) }
        }
    }

    /// Unsent bytes in the kernel; nil if the link is closed or already unwritable.
    private var heldByKernel: Int? {
        guard let channel = self.context?.channel, channel.isWritable else { return nil }
        return SendQueue.unsent(of: channel)
    }

    private func writeJoined() {
        guard self.joined.readableBytes > 0, !self.isJoinedWritten else { return }
        self.context?.write(self.wrapOutboundOut(self.joined), promise: nil)
        self.isJoinedWritten = true
    }

    /// Closes the link, after sending `closeFrame` if given. `linkClosed` follows with `cause`.
    func close(_ closeFrame: Close?, cause: LinkLoss = .closedHere) {
        guard let context = self.context else { return }
        if self.lossCause == nil { self.lossCause = cause }
        if let closeFrame {
            self.write(closeFrame.frame())
            self.flush()
        }
        context.close(promise: nil)
    }

    /// Closes the link without a CLOSE frame or a TLS shutdown. Its session continues over another link.
    func abandon() {
        self.owner = nil
        guard let context = self.context else { return }
        (context.pipeline.syncOperations.tlsContext ?? context).close(promise: nil)
    }

    // MARK: Channel events

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        guard let descriptor = context.channel.descriptor else { return }
        let mayChange: Bool = CongestionControl.apply(to: descriptor)
        self.limits.choice = mayChange ? AlgorithmChoice() : nil
    }

    /// Also covers a connection that closed before this handler was added, which gets no `channelInactive`.
    func handlerRemoved(context: ChannelHandlerContext) {
        if self.context != nil { self.ended() }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let bytes: ByteBuffer = self.unwrapInboundIn(data)
        if self.receiveBuffer.isDue(after: bytes.readableBytes) { self.receiveBuffer.check(context.channel) }
        self.owner?.link(self, received: bytes)
    }

    func channelReadComplete(context: ChannelHandlerContext) { self.owner?.linkReadCompleted(self) }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        if self.isWritable { self.owner?.linkBecameWritable(self) }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        if self.lossCause == nil { self.lossCause = .broken(LinkError.text(error)) }
        context.close(promise: nil)
    }

    func channelInactive(context: ChannelHandlerContext) { self.ended() }

    private func ended() {
        self.context = nil
        self.cubic = nil
        let owner = self.owner
        self.owner = nil
        owner?.linkClosed(self, cause: self.lossCause ?? .broken("the connection was closed"))
    }
}
