import NIOCore
import NIOSSL
import Support
import TunnelSession
import TunnelWire

/// Where an authenticated link hands its bytes.
protocol LinkOwner: AnyObject {
    func link(_ link: LinkHandler, received bytes: ByteBuffer)
    /// A batch of bytes is over; answers may go out together.
    func linkReadCompleted(_ link: LinkHandler)
    func linkBecameWritable(_ link: LinkHandler)
    func linkClosed(_ link: LinkHandler, cause: LinkLoss)
}

/// How a link ended.
package enum LinkLoss: Equatable, Sendable, CustomStringConvertible {
    /// The peer said why.
    case closedByPeer(Close)
    /// The connection was reset, or ended without a word.
    case broken(String)
    /// Nothing was heard for the heartbeat timeout.
    case silent
    /// This side closed it.
    case closedHere

    package var description: String {
        switch self {
        case .closedByPeer(let close): "closed by the other end: \(close.reason)"
        case .broken(let reason): "broken: \(reason)"
        case .silent: "nothing was heard for the heartbeat timeout"
        case .closedHere: "closed here"
        }
    }
}

/// The last handler of an authenticated link: bytes in, frames out. Bound to the session's event loop.
final class LinkHandler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private weak var owner: (any LinkOwner)?
    private var context: ChannelHandlerContext?
    private var joined: ByteBuffer
    private var isJoinedWritten = false
    private var lossCause: LinkLoss?
    private var unsent = UnsentBound()
    private var pacer = Pacer()
    /// Whether its rate may be limited, to keep the queues of routers short.
    var isPaced = true
    /// The kernel holds more than it should, and has not said so.
    private var isHeldBack = false
    /// What the kernel holds unsent at most: what it held when it was asked last, and all that was written since.
    private var heldAtMost = 0

    /// Frames up to this size travel together: a TLS record of its own costs more than the copy.
    private static let joinedFrame = 2_048
    private static let joinedTotal = 16_384
    /// How long to wait before asking the kernel again: a quarter of the time in which nothing has left, within these bounds.
    private static let pollInterval = TimeAmount.milliseconds(2)...TimeAmount.milliseconds(32)

    init(allocator: ByteBufferAllocator) {
        self.joined = allocator.buffer(capacity: Self.joinedTotal)
    }

    /// Bytes go to `owner` from now on.
    func setOwner(_ owner: any LinkOwner) { self.owner = owner }

    var isWritable: Bool { !self.isHeldBack && self.context?.channel.isWritable ?? false }

    /// How long ago the kernel has received bytes last, read or not.
    var quietTime: Duration? { self.context.flatMap { TCPInfo.of($0.channel)?.quietTime } }

    private var path: PathSample? { self.context.flatMap { TCPInfo.of($0.channel)?.path } }

    /// Whether 64 KiB pass so quickly that nobody minds waiting for them.
    var isFast: Bool { self.unsent.isFast }

    /// It takes bytes again, whether there are any or not.
    func drained(now: Instant) { self.unsent.drained(now: now) }

    /// How much to write, in bytes, before asking again whether the link takes more.
    var batch: Int { self.unsent.queue.upperBound }

    var remoteAddress: SocketAddress? { self.context?.remoteAddress }

    /// Sets an option of the connection, if it is still there.
    func setOption(_ option: ChannelOptions.Types.SocketOption, _ value: Int) {
        try? self.context?.channel.syncOptions?.setOption(option, value: value)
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
            // After a flush nobody else holds it any more, so that this allocates nothing.
            self.joined.clear()
            self.isJoinedWritten = false
        }
        self.joined.writeImmutableBuffer(frame)
    }

    /// Pushes out what was written. `bytes` of it were frames, for the measurement of the link's rate.
    func flush(bytes: Int = 0, now: Instant? = nil) {
        self.writeJoined()
        self.context?.flush()
        guard let now else { return }
        // TLS adds up to 29 bytes to each record of 16 KiB or less.
        self.heldAtMost += bytes + bytes / 256 + 64
        self.holdBack()
        let isFull = !self.isWritable
        self.apply(self.unsent.wrote(bytes, isFull: isFull, now: now))
        if self.isPaced { self.pace(isFull: isFull, now: now) }
    }

    private func pace(isFull: Bool, now: Instant) {
        let before = self.pacer.limit
        self.pacer.wrote(isFull: isFull, now: now) { self.path }
        guard self.pacer.limit != before else { return }
        self.setOption(LinkOptions.pacingRateOption, self.pacer.limit ?? LinkOptions.unlimitedRate)
    }

    /// Tells the channel what has changed.
    private func apply(_ bound: Int?) {
        guard let bound else { return }
        let options = self.context?.channel.syncOptions
        try? options?.setOption(LinkOptions.notSentLowWaterOption, value: bound)
        let queue = self.unsent.queue
        try? options?.setOption(.writeBufferWaterMark, value: .init(low: queue.lowerBound, high: queue.upperBound))
    }

    /// The kernel minds TCP_NOTSENT_LOWAT only when it begins another packet buffer, and fills the last one up to 64 KiB: on a slow
    /// link with losses, a tenth of a second. So it is asked how much it holds, and given no more until half of that has left.
    private func holdBack() {
        guard !self.isHeldBack, !self.unsent.isFast, self.heldAtMost > self.unsent.bytes, let held = self.heldByKernel else {
            return
        }
        self.heldAtMost = held
        guard held > self.unsent.bytes else { return }
        self.isHeldBack = true
        self.pollSendQueue(last: held, since: .now())
    }

    /// The kernel held `last` bytes, and has sent none of them since then.
    private func pollSendQueue(last: Int, since: NIODeadline) {
        // There may be a thousand such links: none is asked before the answer can be another.
        let needed = TimeAmount.nanoseconds(self.unsent.time(for: last - self.unsent.bytes / 2).wholeNanoseconds)
        let wait = max(needed, TimeAmount.nanoseconds((NIODeadline.now() - since).nanoseconds / 4))
        let bounded = min(max(wait, Self.pollInterval.lowerBound), Self.pollInterval.upperBound)
        self.context?.eventLoop.assumeIsolated().scheduleTask(in: bounded) {
            let held = self.heldByKernel
            if let held, held > self.unsent.bytes / 2 {
                return self.pollSendQueue(last: held, since: held < last ? .now() : since)
            }
            if let held { self.heldAtMost = held }
            if held == 0 { self.apply(self.unsent.ranDry(on: self.path, pacedAt: self.pacer.limit)) }
            self.isHeldBack = false
            if self.isWritable { self.owner?.linkBecameWritable(self) }
        }
    }

    /// Unsent bytes in the kernel; nil when the link is gone, or the kernel says by itself that it takes no more.
    private var heldByKernel: Int? {
        guard let channel = self.context?.channel, channel.isWritable else { return nil }
        return SendQueue.unsent(of: channel)
    }

    private func writeJoined() {
        guard self.joined.readableBytes > 0, !self.isJoinedWritten else { return }
        self.context?.write(self.wrapOutboundOut(self.joined), promise: nil)
        self.isJoinedWritten = true
    }

    /// Closes the link, saying why where there is something to say. `linkClosed` follows, with `cause`.
    func close(_ closeFrame: Close?, cause: LinkLoss = .closedHere) {
        guard let context = self.context else { return }
        if self.lossCause == nil { self.lossCause = cause }
        if let closeFrame {
            self.write(closeFrame.frame())
            self.flush()
        }
        context.close(promise: nil)
    }

    /// Closes the link without a word and without waiting for TLS to say good-bye: what it carried goes over another.
    func abandon() {
        self.owner = nil
        guard let context = self.context else { return }
        if let tls = try? context.pipeline.syncOperations.context(handlerType: NIOSSLHandler.self) {
            tls.close(promise: nil)
        } else {
            context.close(promise: nil)
        }
    }

    // MARK: Channel events

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        if let descriptor = context.channel.descriptor { CongestionControl.apply(to: descriptor) }
    }

    /// Also where the connection was closed before this handler was there, and nothing else says so.
    func handlerRemoved(context: ChannelHandlerContext) {
        if self.context != nil { self.ended() }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        self.owner?.link(self, received: self.unwrapInboundIn(data))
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
        let owner = self.owner
        self.owner = nil
        owner?.linkClosed(self, cause: self.lossCause ?? .broken("the connection was closed"))
    }
}
