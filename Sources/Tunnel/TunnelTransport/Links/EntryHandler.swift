import Glibc
import NIOCore
import NIOPosix
import TunnelWire

/// The first handler of an accepted link. Waits for a gate slot, reads the ClientHello, and starts the handshake on the
/// event loop or the peer that it selects.
final class EntryHandler: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer

    /// Fired when the gate gives this connection's slot to another.
    private struct Evicted {}

    /// Fired when an earlier handler has authenticated the connection, and keeps it.
    struct Released {}

    private let server: LinkServer
    private var deadline: HandshakeDeadline?
    private var pass: HandshakePass?
    /// What was read along with a front's header, while the link waits for a slot of its original source.
    private var early: ByteBuffer?
    /// Counts the requests for a slot, because the answer to an earlier one may still be on its way.
    private var attempt = 0
    private var isOver = false

    /// Room for a ClientHello, after which a dialer waits for the answer.
    private static let earlyLimit = 32_768

    init(server: LinkServer) { self.server = server }

    func channelActive(context: ChannelHandlerContext) {
        let reader = ClientHelloReader { [channel = context.channel] in self.place(channel, by: $0) }
        // Adding a handler fails only on a closed channel.
        try? context.pipeline.syncOperations.addHandler(reader)
        self.enterGate(context)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard self.deadline == nil, !self.isOver else {
            context.fireChannelRead(data)
            return
        }
        self.early.setOrWriteImmutableBuffer(self.unwrapInboundIn(data))
        if self.early?.readableBytes ?? 0 > Self.earlyLimit {
            self.fail(context, HandshakeError(.tls, "more data than a TLS ClientHello before the handshake"))
        }
    }

    /// Asks for a slot of the link's source, in place of any that it holds as its front.
    private func enterGate(_ context: ChannelHandlerContext) {
        self.pass?.release()
        self.deadline.take()?.finish()
        self.attempt += 1
        let channel = context.channel
        let attempt = self.attempt
        channel.setOptionIfPossible(.autoRead, value: false)
        let entry = NIOLoopBound(self, eventLoop: context.eventLoop)
        let source = channel.linkOrigin.source?.ipAddress ?? "unix"
        self.pass = self.server.gate.enter(source: source) {
            channel.eventLoop.execute { entry.value.proceed(channel, attempt: attempt) }
        } evict: {
            channel.eventLoop.execute { channel.pipeline.fireUserInboundEventTriggered(Evicted()) }
        }
        guard self.pass != nil else {
            self.fail(context, HandshakeError(.overload, "too many connections are waiting for a handshake"))
            return
        }
    }

    /// Starts the handshake timeout and reading, once the connection has a slot.
    private func proceed(_ channel: any Channel, attempt: Int) {
        guard !self.isOver, attempt == self.attempt, channel.isActive else { return }
        let deadline = HandshakeDeadline(pass: self.pass.take(), limit: self.server.handshakeLimit)
        deadline.start(on: channel)
        self.deadline = deadline
        channel.setOptionIfPossible(.autoRead, value: true)
        if let early = self.early.take() { channel.replay(early) }
    }

    /// Continues on the event loop or the peer that the ClientHello selects.
    private func place(_ channel: any Channel, by clientHello: ClientHello) {
        guard !self.isOver, let deadline = self.deadline.take() else { return }
        self.isOver = true
        deadline.receivedClientHello()
        let home = self.server.home(of: clientHello)
        let operations = channel.pipeline.syncOperations
        do {
            if let peer = self.server.forwarder(for: clientHello, on: channel) {
                try peer.forward(channel, deadline: deadline)
            } else if self.server.eventLoop(of: home) === channel.eventLoop {
                try self.server.addHandlers(to: channel, deadline: deadline, home: home)
            } else {
                try operations.addHandler(MovingHandler(server: self.server, home: home, rest: deadline.handOver()))
            }
            operations.removeHandler(self, promise: nil)
        } catch {
            deadline.finish()
            let address = channel.linkOrigin.source?.shortText ?? "unknown"
            self.server.failed(HandshakeError(.disconnected, "connection closed after the TLS ClientHello"), address: address)
            channel.close(promise: nil)
        }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        switch event {
        case is HandshakeDeadline.Expired:
            self.fail(context, HandshakeError(.timeout, "no TLS ClientHello within \(self.server.handshakeLimit.text)"))
        case is OriginHandler.SourceChanged where !self.isOver: self.enterGate(context)
        case is Released: self.leave(context)
        case is Evicted:
            self.fail(
                context,
                HandshakeError(.timeout, "no TLS ClientHello yet, and the handshake slot was needed for another connection"))
        default: context.fireUserInboundEventTriggered(event)
        }
    }

    private func leave(_ context: ChannelHandlerContext) {
        self.isOver = true
        self.deadline.take()?.finish()
        let pipeline: ChannelPipeline.SynchronousOperations = context.pipeline.syncOperations
        if let reader = try? pipeline.handler(type: ClientHelloReader.self) { pipeline.removeHandler(reader, promise: nil) }
        pipeline.removeHandler(context: context, promise: nil)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        self.fail(
            context, error as? HandshakeError ?? HandshakeError(.disconnected, "connection lost before the TLS ClientHello"))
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
            context.close(promise: nil)
            return
        }
        guard duplicate >= 0, DescriptorReserve.lends(duplicate) else {
            if duplicate >= 0 { close(duplicate) }
            self.fail(context, HandshakeError(.overload, "no file descriptors left to accept the connection"))
            context.close(promise: nil)
            return
        }
        self.server.adopt(
            duplicate, clientHello: clientHello, rest: self.rest, home: self.home, origin: context.channel.linkOrigin)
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
