import NIOCore
import NIOPosix
import TunnelSession
import TunnelWire

/// Receives the events of a `StreamSocket`.
protocol StreamSocketOwner: AnyObject {
    /// Returns whether the socket should read again at once; no `readMore` follows for these bytes.
    func socket(_ id: StreamID, read bytes: consuming ByteBuffer) -> Bool
    func socketFinished(_ id: StreamID)
    func socket(_ id: StreamID, consumed bytes: Int)
    /// The connection has closed. `isClean`: it sent FIN and received all of its data.
    func socketClosed(_ id: StreamID, isClean: Bool)
}

/// The local connection of one stream: the last handler of its channel.
///
/// The handler reads only on demand, forwards what arrives, and reports how many delivered bytes the kernel has accepted. Bound
/// to the session's event loop.
package final class StreamSocket: ChannelInboundHandler {
    package typealias InboundIn = ByteBuffer
    package typealias OutboundOut = ByteBuffer

    /// The direction towards the local program.
    private enum Output {
        case open
        /// FIN follows once all delivered bytes are written.
        case finishing
        case closed
    }

    private var owner: (any StreamSocketOwner)?
    private var id: StreamID = 0
    private var context: ChannelHandlerContext?
    private var arrived: ByteBuffer?
    /// Small pieces behind the backlog, coalesced because each would otherwise pin the whole buffer it arrived in.
    private var waiting: ByteBuffer?
    /// Delivered bytes that are not yet reported as consumed.
    private var unreported = 0
    /// Delivered bytes that may not be in the kernel yet. A handoff must carry them.
    private(set) var unsent = UnsentBytes()
    /// True while the kernel does not accept everything at once; each write then carries a promise.
    private var isBacklogged = false
    private var output: Output = .open
    private var sawEnd = false
    private var isUnsentLimited = false
    /// For direct writes. Nil once the channel is closed, because the number may be reused.
    private var descriptor: NIOBSDSocket.Handle?
    private var hasFailed = false
    /// A Unix target has closed its socket in good order, and the stream's other direction has yet to end.
    private var hasHungUp = false
    /// Inherited from the previous process, so NIO does not know about earlier half-closes.
    private let isThawed: Bool
    /// Bytes that the previous process had not written yet.
    private var inherited: ByteBuffer?
    var isDirty = false

    /// Bytes from and to the local program, for status.
    private(set) var bytesRead: UInt64 = 0
    private(set) var bytesWritten: UInt64 = 0

    /// The local program has been sent something since it last sent anything itself.
    private(set) var owesAnswer = false
    package var transport: TransportProtocol { .tcp }
    /// Held for as long as the connection is open.
    package var lease: AnyObject?
    private var onActive: ((StreamSocket) -> Void)?
    /// Called if the connection closes before it is attached to a stream.
    package var onEarlyEnd: (() -> Void)?
    /// Called with the size of each read before it is attached.
    var onEarlyBytes: ((Int) -> Void)?
    /// Set when the connection outlives its session; called when it closes.
    private var onOutlived: (() -> Void)?

    private let endpoint: StreamEndpoint
    private var mark: ResetMark? { self.endpoint.mark }
    /// Whether the other end is a stream of another session in this process.
    var isRelay: Bool { self.mark != nil }

    /// - Parameter onActive: called once when the connection is established.
    package convenience init(onActive: ((StreamSocket) -> Void)? = nil) { self.init(.socket, onActive: onActive) }

    init(_ endpoint: StreamEndpoint, onActive: ((StreamSocket) -> Void)? = nil) {
        self.endpoint = endpoint
        self.onActive = onActive
        self.isThawed = false
    }

    /// Restores a connection from the previous process.
    init(thawing frozen: FrozenSocket, mark: ResetMark?) {
        self.endpoint = StreamEndpoint(mark: mark)
        self.isThawed = true
        self.inherited = frozen.unsent.readableBytes > 0 ? frozen.unsent : nil
        self.arrived = frozen.unread.readableBytes > 0 ? frozen.unread : nil
        self.sawEnd = frozen.sawEnd
        self.output = frozen.isOutputClosed ? .closed : frozen.finishWhenDrained ? .finishing : .open
        self.bytesRead = frozen.bytesRead
        self.bytesWritten = frozen.bytesWritten
    }

    /// Hands the connection over: closes the channel but keeps a duplicate descriptor open, so neither end notices. Returns nil,
    /// and resets the connection, if it cannot be handed over.
    package func freeze() -> FrozenSocket? {
        guard let context = self.context, self.endpoint.isPlain, !self.hasFailed, context.channel.isActive,
            let buffered = try? context.channel.syncOptions?.getOption(.bufferedWritableBytes),
            let descriptor = context.channel.descriptor.flatMap(SocketCookie.duplicate)
        else {
            self.abort()
            return nil
        }
        // Without a backlog the channel holds nothing: bytes delivered since the last flush were not written to it.
        var unsent = self.inherited.take() ?? self.unsent.last(self.isBacklogged ? buffered : self.unreported)
        if var waiting = self.waiting.take() { unsent.writeBuffer(&waiting) }
        let consumed = self.unreported - min(self.unreported, unsent.readableBytes)
        let frozen = FrozenSocket(
            descriptor: descriptor, cookie: SocketCookie.of(descriptor) ?? 0, unsent: unsent,
            unread: self.arrived ?? ByteBuffer(),
            consumed: consumed, sawEnd: self.sawEnd, isOutputClosed: self.output == .closed,
            finishWhenDrained: self.output == .finishing,
            bytesRead: self.bytesRead, bytesWritten: self.bytesWritten,
            pair: self.mark.map { UInt64(UInt(bitPattern: ObjectIdentifier($0))) } ?? 0,
            isPairReset: self.mark?.isRaised ?? false, mark: self.mark)
        self.owner = nil
        self.onEarlyEnd = nil
        self.onEarlyBytes = nil
        self.detach()
        context.close(promise: nil)
        return frozen
    }

    /// Attaches the socket to its stream, and reports the data, EOF or close that came earlier.
    func attach(to owner: any StreamSocketOwner, as id: StreamID) {
        self.owner = owner
        self.id = id
        self.onEarlyEnd = nil
        guard let context = self.context else {
            owner.socketClosed(id, isClean: false)
            return
        }
        self.descriptor = context.channel.descriptor
        self.passOn()
        // Harmless if a thawed session already knows.
        if self.sawEnd { owner.socketFinished(id) }
        if self.isThawed { self.resumeAfterThaw() }
    }

    /// Continues the writes and the shutdown that the previous process left pending.
    private func resumeAfterThaw() {
        guard let context = self.context else { return }
        if let bytes = self.inherited.take() {
            self.unreported += bytes.readableBytes
            self.isBacklogged = true
            self.unsent.append(bytes)
            context.writeAndFlush(self.wrapOutboundOut(bytes), promise: self.reportingPromise(bytes.readableBytes, context))
        } else if self.output == .closed {
            context.close(mode: .output, promise: nil)
        } else {
            self.finishIfDrained()
        }
    }

    /// Resets a connection that will not get a stream.
    package func abandon() { self.abort() }

    /// For an intercepted connection, the address that the caller dialled.
    package var localAddress: SocketAddress? { self.context?.channel.localAddress }

    /// Whether the pending bytes are few enough to be written quickly.
    var hasSmallBacklog: Bool { self.unreported <= BufferPool.small }

    // MARK: Orders from the session

    func readMore() { self.context?.read() }

    /// Queues bytes for the local program; the next `flush` writes them.
    func deliver(_ bytes: ByteBuffer) {
        // As with TCP, writing to a closed connection resets it.
        if self.hasHungUp { self.hasFailed = true }
        guard let context = self.context, self.output != .closed else { return }
        let count = bytes.readableBytes
        self.bytesWritten += UInt64(count)
        // Most connections end before this, and are spared the system call.
        if !self.isUnsentLimited, self.bytesWritten > StreamOptions.unsentLimit {
            self.isUnsentLimited = true
            context.channel.setOptionIfPossible(LinkOptions.notSentLowWaterOption, value: StreamOptions.unsentLimit)
        }
        self.owesAnswer = true
        self.unreported += count
        if !self.endpoint.isPlain { self.isBacklogged = true }
        guard self.isBacklogged else {
            self.unsent.append(bytes)
            return
        }
        // Copy a piece that uses less than a quarter of its storage, because the budget counts only readable bytes.
        if count * 4 >= bytes.storageCapacity || !self.endpoint.isPlain {
            self.writeWaiting(context)
            self.unsent.append(bytes)
            context.write(self.wrapOutboundOut(bytes), promise: self.reportingPromise(count, context))
        } else {
            self.waiting = self.waiting ?? context.channel.allocator.buffer(capacity: max(count, Self.waitingLimit / 4))
            self.waiting?.writeImmutableBuffer(bytes)
            if self.waiting?.readableBytes ?? 0 >= Self.waitingLimit { self.writeWaiting(context) }
        }
    }

    private static let waitingLimit = 16_384

    /// Channel writes that have not completed yet.
    private(set) var pendingWrites = 0

    private func writeWaiting(_ context: ChannelHandlerContext) {
        guard let bytes = self.waiting.take() else { return }
        self.unsent.append(bytes)
        context.write(self.wrapOutboundOut(bytes), promise: self.reportingPromise(bytes.readableBytes, context))
    }

    /// Writes the delivered bytes and reports how many the kernel accepted.
    func flush() {
        self.isDirty = false
        if self.hasHungUp, self.hasFailed || self.output == .finishing {
            self.owner.take()?.socketClosed(self.id, isClean: !self.hasFailed)
        }
        guard let context = self.context else { return }
        guard !self.isBacklogged else {
            context.flush()
            return
        }
        guard self.unreported > 0 else {
            self.finishIfDrained()
            return
        }
        var taken = self.writeDirectly(context)
        self.unsent.drop(taken)
        if taken < self.unreported {
            self.unsent.unpin()
            for bytes in self.unsent.pieces { context.write(self.wrapOutboundOut(bytes), promise: nil) }
            context.flush()
            guard self.context != nil else { return }
            // `getOption` fails only on a closed channel, which buffers nothing.
            let buffered = (try? context.channel.syncOptions?.getOption(.bufferedWritableBytes)) ?? 0
            let takenByChannel = max(0, self.unreported - taken - buffered)
            self.unsent.drop(takenByChannel)
            taken += takenByChannel
        }
        self.unreported -= taken
        if self.unreported > 0 {
            // The rest is reported when an empty write queued after it completes.
            self.isBacklogged = true
            let promise = self.reportingPromise(self.unreported, context)
            context.writeAndFlush(self.wrapOutboundOut(ByteBuffer()), promise: promise)
        }
        if taken > 0 { self.owner?.socket(self.id, consumed: taken) }
        self.finishIfDrained()
    }

    /// Writes the delivered bytes straight to the socket, which is faster than through the channel. Only valid while the channel
    /// buffers nothing. Errors are ignored: the channel hits them next and reports them.
    ///
    /// Returns the number of bytes written.
    private func writeDirectly(_ context: ChannelHandlerContext) -> Int {
        guard let descriptor = self.descriptor, context.channel.isActive else { return 0 }
        return DirectWrite.send(self.unsent.pieces, to: descriptor)
    }

    /// Sends FIN to the local program once all delivered bytes are written.
    func finishOutput() {
        guard self.unreported == 0 else {
            self.finishOutputAfterFlush()
            return
        }
        self.output = .closed
        // A reset would discard what the kernel has yet to send.
        if case .socket = self.endpoint { self.context?.channel.setResetsOnClose(false) }
        // If the input has ended, this closes the whole channel and drops pending writes, hence the guard above.
        self.context?.close(mode: .output, promise: nil)
        // A channel created from an inherited descriptor does not know that its input had already ended.
        if self.isThawed, self.sawEnd { self.context?.close(promise: nil) }
    }

    /// Sends RST to the local program.
    func abort() {
        self.owner = nil
        self.onEarlyEnd = nil
        self.waiting = nil
        guard let context = self.context else { return }
        context.channel.setResetsOnClose(true)
        self.detach()
        self.endpoint.reset(context)
    }

    /// Writes what the kernel accepts at once, which may be an error message, then sends RST without a FIN.
    func flushAndAbort() {
        self.owner = nil
        if self.output == .finishing { self.output = .open }
        self.flush()
        self.abort()
    }

    /// Makes the next flush send FIN after all delivered bytes.
    func finishOutputAfterFlush() { if self.output == .open { self.output = .finishing } }

    /// Keeps writing the remaining bytes of a complete stream after its session has ended. They count against the budget until
    /// then.
    ///
    /// Returns false, and does nothing, if the stream is not complete.
    func outlive(budget: MemoryBudget) -> Bool {
        guard self.context != nil, self.sawEnd, self.output == .finishing, !self.hasFailed else { return false }
        self.owner = nil
        let bytes = self.unreported
        budget.adjust(by: bytes)
        self.onOutlived = { budget.adjust(by: -bytes) }
        self.mark?.raise()
        self.flush()
        self.abortIfStuck()
        return true
    }

    /// How long a program may read nothing after its session has ended.
    private static let stallTimeout = TimeAmount.seconds(30)

    private func abortIfStuck() {
        guard let context = self.context, self.unreported > 0 else { return }
        // `getOption` fails only on a closed channel, which buffers nothing.
        let waiting = { (try? context.channel.syncOptions?.getOption(.bufferedWritableBytes)) ?? 0 }
        let before = (self.unreported, waiting())
        context.eventLoop.assumeIsolated().scheduleTask(in: Self.stallTimeout) {
            guard self.context != nil else { return }
            if before == (self.unreported, waiting()) { self.abort() } else { self.abortIfStuck() }
        }
    }

    private func reportingPromise(_ count: Int, _ context: ChannelHandlerContext) -> EventLoopPromise<Void> {
        self.pendingWrites += 1
        let promise = context.eventLoop.makePromise(of: Void.self)
        promise.futureResult.assumeIsolated().whenSuccess { self.reported(count) }
        return promise
    }

    private func reported(_ count: Int) {
        self.unreported -= count
        self.unsent.drop(count)
        self.pendingWrites -= 1
        if self.unreported == 0 { self.isBacklogged = false }
        if self.waiting != nil, let context = self.context {
            self.writeWaiting(context)
            context.flush()
        }
        self.owner?.socket(self.id, consumed: count)
        self.finishIfDrained()
    }

    private func finishIfDrained() {
        guard self.unreported == 0, self.output == .finishing else { return }
        if self.onOutlived != nil { self.mark?.lower() }
        self.finishOutput()
    }

    // MARK: What the connection does

    /// When a process is killed, the kernel closes its sockets. Only the other program's own close may look like the end of the data.
    package func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        if case .socket = self.endpoint, self.output != .closed { context.channel.setResetsOnClose(true) }
    }

    package func handlerRemoved(context: ChannelHandlerContext) { self.detach() }

    private func detach() {
        self.context = nil
        self.descriptor = nil
        self.lease = nil
    }

    package func channelActive(context: ChannelHandlerContext) {
        self.onActive.take()?(self)
    }

    package func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var bytes = self.unwrapInboundIn(data)
        self.bytesRead += UInt64(bytes.readableBytes)
        self.owesAnswer = false
        if self.owner == nil { self.onEarlyBytes?(bytes.readableBytes) }
        if self.arrived == nil {
            self.arrived = bytes
        } else {
            self.arrived?.writeBuffer(&bytes)
        }
    }

    /// NIO references the buffer until now; forwarded earlier, it could not get its header written in place. Reading again from
    /// here saves two changes of the selector registration.
    package func channelReadComplete(context: ChannelHandlerContext) {
        let readsOn = self.owner == nil ? self.bytesRead < Self.readAhead : self.passOn()
        if readsOn { context.read() }
    }

    /// A connection without a stream is read until it has sent this many bytes.
    private static let readAhead = 256

    package func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if case .inputClosed = event as? ChannelEvent { self.inputEnded() }
    }

    /// Handles EOF from the local program. If the output was already closed, NIO reports no EOF but closes the channel.
    private func inputEnded() {
        guard !self.sawEnd else { return }
        if let mark = self.mark, mark.isRaised {
            self.hasFailed = true
            self.context?.close(promise: nil)
            return
        }
        self.passOn()
        self.sawEnd = true
        self.owner?.socketFinished(self.id)
        if self.isThawed, self.output == .closed { self.context?.close(promise: nil) }
    }

    package func errorCaught(context: ChannelHandlerContext, error: any Error) {
        // Every error leads to channelInactive, where it counts as a reset unless both directions had finished.
        self.hasFailed = true
        self.mark?.raise()
        context.close(promise: nil)
    }

    package func channelInactive(context: ChannelHandlerContext) {
        self.detach()
        self.waiting = nil
        if self.output == .closed, !self.hasFailed { self.inputEnded() }
        // TCP reports such a close as EOF only. Resetting the stream now would lose the end of the target's response.
        self.hasHungUp =
            self.owner != nil && self.sawEnd && self.output != .closed && !self.hasFailed && self.unreported == 0
            && context.channel.remoteAddress?.pathname?.isEmpty == false
        if self.hasHungUp { return }
        let owner = self.owner
        self.owner = nil
        owner?.socketClosed(self.id, isClean: self.sawEnd && self.output == .closed)
        self.onEarlyEnd.take()?()
        self.onOutlived.take()?()
    }

    /// True when the owner has room for more at once.
    @discardableResult
    private func passOn() -> Bool {
        guard let owner = self.owner, let bytes = self.arrived.take() else { return false }
        return owner.socket(self.id, read: bytes)
    }
}

extension Optional {
    /// Moves the value out and leaves nil, so that its storage stays uniquely referenced.
    mutating func take() -> Wrapped? {
        let value = consume self
        self = nil
        return value
    }
}
