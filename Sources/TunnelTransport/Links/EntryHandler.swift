import NIOCore
import NIOPosix
import NIOTLS
import TunnelWire

#if canImport(Glibc)
import Glibc
#endif

/// The first handler of an accepted connection. Waits for a gate slot, reads the ClientHello, and starts the handshake on the
/// event loop that its SNI selects.
final class EntryHandler: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer

    /// Fired when the gate gives this connection's slot to another.
    private struct Evicted {}

    private let server: LinkServer
    private var deadline: HandshakeDeadline?
    private var pass: HandshakePass?
    private var isOver = false

    init(server: LinkServer) { self.server = server }

    func channelActive(context: ChannelHandlerContext) {
        let channel = context.channel
        let entry = NIOLoopBound(self, eventLoop: context.eventLoop)
        let source = context.remoteAddress?.ipAddress ?? "unix"
        self.pass = self.server.gate.enter(source: source) {
            channel.eventLoop.execute { entry.value.proceed(channel) }
        } evict: {
            channel.eventLoop.execute { channel.pipeline.fireUserInboundEventTriggered(Evicted()) }
        }
        guard self.pass != nil else {
            return self.fail(context, HandshakeError(.overload, "too many connections are waiting for a handshake"))
        }
    }

    /// Starts the handshake timeout and reading, once the connection has a slot.
    private func proceed(_ channel: any Channel) {
        guard !self.isOver, channel.isActive else { return }
        let deadline = HandshakeDeadline(pass: self.pass.take(), limit: self.server.handshakeLimit)
        deadline.start(on: channel)
        self.deadline = deadline
        let sni = SNIHandler { result in self.placed(channel, by: result) }
        do {
            try channel.pipeline.syncOperations.addHandler(ByteToMessageHandler(sni))
            try channel.syncOptions?.setOption(.autoRead, value: true)
        } catch {
            channel.close(promise: nil)
        }
    }

    /// Continues on the event loop that the ClientHello selects.
    private func placed(_ channel: any Channel, by result: SNIResult) -> EventLoopFuture<Void> {
        guard !self.isOver, let deadline = self.deadline.take() else { return channel.eventLoop.makeSucceededVoidFuture() }
        self.isOver = true
        deadline.receivedClientHello()
        let home = self.server.home(of: result)
        let operations = channel.pipeline.syncOperations
        do {
            if self.server.eventLoop(of: home) === channel.eventLoop {
                try self.server.addHandlers(to: channel, deadline: deadline, home: home)
            } else {
                try operations.addHandler(MovingHandler(server: self.server, home: home, rest: deadline.handOver()))
            }
            operations.removeHandler(self, promise: nil)
            return channel.eventLoop.makeSucceededVoidFuture()
        } catch {
            deadline.finish()
            let address = channel.remoteAddress?.shortText ?? "unknown"
            self.server.failed(HandshakeError(.disconnected, "connection closed after the TLS ClientHello"), address: address)
            channel.close(promise: nil)
            return channel.eventLoop.makeFailedFuture(error)
        }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        switch event {
        case is HandshakeDeadline.Expired:
            self.fail(context, HandshakeError(.timeout, "no TLS ClientHello within \(self.server.handshakeLimit.text)"))
        case is Evicted:
            self.fail(
                context,
                HandshakeError(.timeout, "no TLS ClientHello yet, and the handshake slot was needed for another connection"))
        default: context.fireUserInboundEventTriggered(event)
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        self.fail(context, HandshakeError(.disconnected, "connection lost before the TLS ClientHello"))
    }

    func channelInactive(context: ChannelHandlerContext) {
        self.fail(context, HandshakeError(.disconnected, "connection closed before the TLS ClientHello"))
        context.fireChannelInactive()
    }

    private func fail(_ context: ChannelHandlerContext, _ error: HandshakeError) {
        guard !self.isOver else { return }
        self.isOver = true
        self.pass?.release()
        self.deadline?.finish()
        self.server.failed(error, address: context.addressText)
        if error.failure == .overload { context.channel.setResetsOnClose(true) }
        context.close(promise: nil)
    }
}

/// Moves a connection to another event loop: duplicates its descriptor, creates a channel there and replays the ClientHello.
private final class MovingHandler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    private let server: LinkServer
    private let home: LinkServer.Home
    private let rest: HandshakeDeadline.Rest
    private var isMoved = false

    init(server: LinkServer, home: LinkServer.Home, rest: HandshakeDeadline.Rest) {
        self.server = server
        self.home = home
        self.rest = rest
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard !self.isMoved else { return }
        self.isMoved = true
        let clientHello = self.unwrapInboundIn(data)
        let duplicate = context.channel.descriptor.map { fcntl($0, F_DUPFD_CLOEXEC, 0) }
        guard let duplicate else {
            // The channel is already closed.
            self.fail(context, HandshakeError(.disconnected, "connection closed after the TLS ClientHello"))
            return context.close(promise: nil)
        }
        guard duplicate >= 0, DescriptorReserve.lends(duplicate) else {
            if duplicate >= 0 { close(duplicate) }
            self.fail(context, HandshakeError(.overload, "no file descriptors left to accept the connection"))
            return context.close(promise: nil)
        }
        self.server.adopt(duplicate, clientHello: clientHello, rest: self.rest, home: self.home, address: context.addressText)
        context.close(promise: nil)
    }

    func channelInactive(context: ChannelHandlerContext) {
        if !self.isMoved { self.fail(context, HandshakeError(.disconnected, "connection closed after the TLS ClientHello")) }
        context.fireChannelInactive()
    }

    private func fail(_ context: ChannelHandlerContext, _ error: HandshakeError) {
        self.isMoved = true
        self.rest.pass?.release()
        self.server.failed(error, address: context.addressText)
    }
}
