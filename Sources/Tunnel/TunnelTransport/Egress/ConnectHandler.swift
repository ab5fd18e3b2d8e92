import NIOCore
import TLSAPI
import TunnelWire

/// Handles CONNECT requests. Bound to one event loop.
package protocol ConnectDelegate: AnyObject {
    var environment: TransportEnvironment { get }
    /// Called with a complete request. Must call `accept` or `reject` exactly once.
    func connect(to target: String, for request: ConnectHandler)
    /// Called when a connection is rejected before `connect` was called for it.
    func rejected(_ error: ConnectError, source: String)
}

/// Handles a connection to the egress listener until its CONNECT request is answered.
package final class ConnectHandler: ChannelInboundHandler, RemovableChannelHandler {
    package typealias InboundIn = ByteBuffer
    package typealias OutboundOut = ByteBuffer

    private enum State {
        case reading(ConnectRequestParser)
        /// Holds the bytes received after the request.
        case waiting(ByteBuffer)
        case done
    }

    /// Covers both the TLS handshake and the request.
    private static let timeout = TimeAmount.seconds(5)

    /// The caller's address or PID, for logs.
    package let source: String
    private let delegate: any ConnectDelegate
    private let access: EgressAccess
    private var state = State.reading(ConnectRequestParser())
    private var context: ChannelHandlerContext?
    private var deadline: Scheduled<Void>?
    private var sawEnd = false

    init(source: String, access: EgressAccess, delegate: any ConnectDelegate) {
        self.source = source
        self.access = access
        self.delegate = delegate
    }

    /// Responds with 200 and returns the connection, which carries tunnelled bytes from now on. Nil if it has closed.
    package func accept() -> StreamSocket? {
        guard let context = self.context, case .waiting(let early) = self.state else { return nil }
        self.state = .done
        // The kernel accepts the first write to a socket in full, so the stream's direct writes cannot overtake it.
        context.writeAndFlush(self.wrapOutboundOut(ByteBuffer(string: ConnectRequestParser.success)), promise: nil)
        let pipeline = context.pipeline.syncOperations
        let socket = StreamSocket(pipeline.tlsContext.map { .pipeline($0) } ?? .socket)
        guard context.channel.isActive, (try? pipeline.addHandler(socket)) != nil else { return nil }
        if early.readableBytes > 0 { context.fireChannelRead(NIOAny(early)) }
        if self.sawEnd { context.fireUserInboundEventTriggered(ChannelEvent.inputClosed) }
        pipeline.removeHandler(context: context, promise: nil)
        return socket
    }

    package func reject(_ error: ConnectError) {
        self.state = .done
        guard let context = self.context else { return }
        context.writeAndFlush(self.wrapOutboundOut(ByteBuffer(string: error.response)), promise: nil)
        context.close(promise: nil)
    }

    private func rejectWhileReading(_ error: ConnectError) {
        guard case .reading = self.state else { return }
        self.delegate.rejected(error, source: self.source)
        self.reject(error)
    }

    package func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        self.deadline = context.eventLoop.assumeIsolated().scheduleTask(in: Self.timeout) {
            self.rejectWhileReading(ConnectError(408, "no request within 5 s"))
        }
    }

    package func handlerRemoved(context: ChannelHandlerContext) {
        self.context = nil
        self.deadline?.cancel()
    }

    package func channelActive(context: ChannelHandlerContext) { context.read() }

    package func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let bytes = self.unwrapInboundIn(data)
        switch self.state {
        case .reading(var parser):
            do throws(ConnectError) {
                guard let (target, rest) = try parser.feed(bytes) else {
                    self.state = .reading(parser)
                    return
                }
                // Check access only after the whole request: a caller that is still writing would not read the error response.
                try self.access.check(context.channel)
                self.deadline?.cancel()
                self.state = .waiting(rest)
                // Deferred because NIO and the TLS handler may deliver more bytes in this loop iteration.
                context.eventLoop.assumeIsolated().execute { self.delegate.connect(to: target, for: self) }
            } catch {
                self.rejectWhileReading(error)
            }
        case .waiting(var early):
            early.writeImmutableBuffer(bytes)
            self.state = .waiting(early)
        case .done: break
        }
    }

    package func channelReadComplete(context: ChannelHandlerContext) {
        if case .reading = self.state { context.read() }
    }

    package func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard case .inputClosed = event as? ChannelEvent else { return }
        self.sawEnd = true
        if case .reading = self.state { context.close(promise: nil) }
    }

    package func errorCaught(context: ChannelHandlerContext, error: any Error) {
        if (error as? TLSError)?.kind == .handshake {
            self.delegate.rejected(ConnectError(403, "TLS handshake failed: \(LinkError.text(error))"), source: self.source)
        }
        self.state = .done
        context.close(promise: nil)
    }
}
