import NIOCore
import NIOTLS
import TLSAPI

/// Drives an `OpenSSLConnection` in a channel pipeline.
///
/// Every call on the context can re-enter this handler: a later handler writes or closes, or a failed flush makes NIO read
/// what is left and close the channel. So the state is changed before such a call, and checked again after it.
final class OpenSSLHandler: ChannelDuplexHandler, TLSHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private enum State {
        case idle
        case handshaking
        /// Waiting for the verifier. The socket is not read meanwhile.
        case verifying
        /// A server has rejected the client's chain after the handshake. It may still write, but delivers nothing.
        case rejected
        case open
        /// Our close_notify is sent, and the other end's awaited.
        case closing
        case closed
    }

    /// Our direction of the connection.
    private enum Output {
        case open
        /// close_notify is written to the channel, but not yet to the kernel.
        case closing
        case closed
    }

    private let connection: OpenSSLConnection
    private let verifier: TLSChainVerifier?
    private var state = State.idle
    private var output = Output.open
    /// Whether the other end's close_notify has been handled.
    private var isInputClosed = false
    private var isPeerAccepted = false
    private var isReadDeferred = false
    /// Whether plaintext was delivered since the last `channelReadComplete`.
    private var hasDelivered = false
    private var shutdownTimer: Scheduled<Void>?

    init(_ connection: OpenSSLConnection, verifier: TLSChainVerifier?) {
        self.connection = connection
        self.verifier = verifier
    }

    var peerCertificateDER: [UInt8]? { self.connection.peerCertificateDER }

    // MARK: Inbound

    func handlerAdded(context: ChannelHandlerContext) {
        if context.channel.isActive { self.start(context) }
    }

    func channelActive(context: ChannelHandlerContext) {
        context.fireChannelActive()
        self.start(context)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard self.state != .closed else { return }
        self.connection.receive(self.unwrapInboundIn(data))
        if self.state == .handshaking { self.continueHandshake(context) } else { self.deliver(context) }
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        guard !self.hasDelivered else {
            self.completeDelivery(context)
            return
        }
        // The read that a later handler asked for has yielded no plaintext, so that handler is still waiting.
        let isAutomatic = (try? context.channel.syncOptions?.getOption(.autoRead)) ?? true
        if !isAutomatic, self.state != .closed, !self.isInputClosed { self.read(context: context) }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard case .inputClosed = event as? ChannelEvent else {
            context.fireUserInboundEventTriggered(event)
            return
        }
        // Only close_notify ends the input. A FIN without it must not look like the end of the data.
        guard !self.isInputClosed else { return }
        self.endOfFile(context)
        context.close(promise: nil)
    }

    func channelInactive(context: ChannelHandlerContext) {
        self.shutdownTimer?.cancel()
        self.shutdownTimer = nil
        self.endOfFile(context)
        context.fireChannelInactive()
    }

    private func endOfFile(_ context: ChannelHandlerContext) {
        let previous = self.state
        self.state = .closed
        switch previous {
        case .handshaking, .verifying: context.fireErrorCaught(TLSError.closedDuringHandshake)
        case .open where !self.connection.hasReceivedCloseNotify: context.fireErrorCaught(TLSError.truncated)
        default: break
        }
    }

    /// Decrypts what has arrived.
    private func deliver(_ context: ChannelHandlerContext) {
        do {
            while self.isDecrypting, let plaintext = try self.connection.decrypt() {
                guard self.isPeerAccepted else { continue }
                self.hasDelivered = true
                context.fireChannelRead(self.wrapInboundOut(plaintext))
            }
        } catch {
            self.fail(context, error)
            return
        }
        if self.isDecrypting, self.connection.hasReceivedCloseNotify, !self.isInputClosed { self.receivedCloseNotify(context) }
    }

    private var isDecrypting: Bool { self.state == .open || self.state == .closing }

    private func completeDelivery(_ context: ChannelHandlerContext) {
        guard self.hasDelivered else { return }
        self.hasDelivered = false
        context.fireChannelReadComplete()
    }

    // MARK: Handshake

    private func start(_ context: ChannelHandlerContext) {
        guard self.state == .idle else { return }
        self.state = .handshaking
        self.continueHandshake(context)
    }

    private func continueHandshake(_ context: ChannelHandlerContext) {
        let step: OpenSSLConnection.HandshakeStep
        do { step = try self.connection.handshake() } catch {
            self.connection.canEncrypt ? self.reject(context, error) : self.fail(context, error)
            return
        }
        self.sendCiphertext(context)
        guard self.state == .handshaking else { return }
        switch step {
        case .needsInput: break
        case .needsVerdict(let chain): self.verify(chain, context)
        case .completed:
            self.state = .open
            self.isPeerAccepted = true
            let event = TLSUserEvent.handshakeCompleted(negotiatedProtocol: self.connection.applicationProtocol)
            context.fireUserInboundEventTriggered(event)
            self.deliver(context)
        }
    }

    private func verify(_ chain: [[UInt8]], _ context: ChannelHandlerContext) {
        self.state = .verifying
        let verdict = context.eventLoop.makePromise(of: Bool.self)
        if let verifier = self.verifier { verifier(chain, verdict) } else { verdict.succeed(false) }
        verdict.futureResult.assumeIsolated().whenComplete { result in
            guard self.state == .verifying else { return }
            self.state = .handshaking
            self.connection.setVerdict(isAccepted: (try? result.get()) ?? false)
            self.continueHandshake(context)
            self.completeDelivery(context)
            if self.isReadDeferred { self.read(context: context) }
        }
    }

    /// Fails the handshake when it is too late for a TLS alert, so that later handlers get the chance to tell the client.
    private func reject(_ context: ChannelHandlerContext, _ error: TLSError) {
        self.state = .rejected
        context.fireErrorCaught(error)
        self.closeAll(context)
        // The client's close_notify may have arrived already.
        self.deliver(context)
    }

    // MARK: Outbound

    func read(context: ChannelHandlerContext) {
        self.isReadDeferred = self.state == .verifying
        if !self.isReadDeferred { context.read() }
    }

    /// Encrypts at once and queues nothing, so the channel's writability and the promise cover every byte.
    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        if let refusal = self.writeRefusal {
            promise?.fail(refusal)
            return
        }
        do { try self.connection.encrypt(self.unwrapOutboundIn(data)) } catch {
            self.fail(context, error)
            promise?.fail(error)
            return
        }
        context.write(self.wrapOutboundOut(self.connection.takeCiphertext() ?? ByteBuffer()), promise: promise)
    }

    private var writeRefusal: ChannelError? {
        switch self.state {
        case .idle, .handshaking, .verifying: .inappropriateOperationForState
        case .open, .rejected: self.output == .open ? nil : .outputClosed
        case .closing, .closed: .ioOnClosedChannel
        }
    }

    private func sendCiphertext(_ context: ChannelHandlerContext) {
        if let ciphertext = self.connection.takeCiphertext() {
            context.writeAndFlush(self.wrapOutboundOut(ciphertext), promise: nil)
        }
    }

    // MARK: Closing

    func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        switch mode {
        case .input: promise?.fail(ChannelError.operationUnsupported)
        case .output: self.closeOutput(context, promise: promise)
        case .all:
            context.channel.closeFuture.cascade(to: promise)
            self.closeAll(context)
        }
    }

    private func closeOutput(_ context: ChannelHandlerContext, promise: EventLoopPromise<Void>?) {
        if let refusal = self.writeRefusal {
            promise?.fail(refusal)
            return
        }
        // Closing the channel would discard close_notify if the send buffer is full.
        self.sendCloseNotify(context).assumeIsolated().whenComplete { _ in
            self.output = .closed
            context.close(mode: self.isInputClosed ? .all : .output, promise: promise)
        }
    }

    private func closeAll(_ context: ChannelHandlerContext) {
        switch self.state {
        case .closing: break
        case .idle, .handshaking, .verifying, .closed: self.closeChannel(context)
        case .open, .rejected:
            self.state = .closing
            if self.output == .open { _ = self.sendCloseNotify(context) }
            guard self.state == .closing else { return }
            guard !self.isInputClosed else {
                self.closeChannel(context)
                return
            }
            // Closing with unread input would send RST, which may destroy our last data before the other end reads it.
            self.shutdownTimer = context.eventLoop.assumeIsolated().scheduleTask(in: TLSPipeline.shutdownTimeout) {
                self.closeChannel(context)
            }
            context.read()
        }
    }

    private func sendCloseNotify(_ context: ChannelHandlerContext) -> EventLoopFuture<Void> {
        self.output = .closing
        do { try self.connection.shutDown() } catch {
            self.fail(context, error)
            return context.eventLoop.makeFailedFuture(error)
        }
        return context.writeAndFlush(self.wrapOutboundOut(self.connection.takeCiphertext() ?? ByteBuffer()))
    }

    private func receivedCloseNotify(_ context: ChannelHandlerContext) {
        self.isInputClosed = true
        self.completeDelivery(context)
        guard self.state == .open else {
            self.closeChannel(context)
            return
        }
        guard (try? context.channel.syncOptions?.getOption(.allowRemoteHalfClosure)) == true else {
            self.closeAll(context)
            return
        }
        context.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
        if self.output == .closed { self.closeChannel(context) }
    }

    private func fail(_ context: ChannelHandlerContext, _ error: TLSError) {
        guard self.state != .closed else { return }
        self.state = .closed
        // The alert is flushed by the close, after the report: an error in sending it would hide this one.
        if let alert = self.connection.takeCiphertext() { context.write(self.wrapOutboundOut(alert), promise: nil) }
        self.completeDelivery(context)
        context.fireErrorCaught(error)
        self.closeChannel(context)
    }

    private func closeChannel(_ context: ChannelHandlerContext) {
        self.state = .closed
        context.flush()
        context.close(promise: nil)
    }
}
