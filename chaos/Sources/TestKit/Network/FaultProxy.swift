import Glibc
import NIOCore
import NIOPosix

/// A TCP proxy on loopback that breaks its connections on demand or after a number of bytes. Needs no privileges.
package final class FaultProxy: Sendable {
    package enum Break: Sendable, CaseIterable {
        /// RST to both ends.
        case reset
        /// FIN to both ends; whatever they still send is discarded.
        case finish
        /// Discards all further bytes and tells neither end.
        case silence
    }

    package enum Direction: Sendable, CaseIterable {
        case toServer, toClient
    }

    /// A break that happens once `bytes` more bytes have passed in `direction`.
    package struct Trigger: Sendable {
        package var bytes: Int
        package var direction: Direction
        package var how: Break

        package init(bytes: Int, direction: Direction, how: Break) {
            (self.bytes, self.direction, self.how) = (bytes, direction, how)
        }
    }

    package struct Counts: Sendable, Equatable {
        package var connections = 0
        package var breaks = 0
    }

    package let port: Int
    package let address: String
    private let listener: any Channel
    private let state: NIOLoopBound<ProxyState>

    private init(host: String, port: Int, listener: any Channel, state: NIOLoopBound<ProxyState>) {
        self.port = port
        self.address = "\(host):\(port)"
        self.listener = listener
        self.state = state
    }

    /// Starts a proxy for the server at `host` and `serverPort`.
    ///
    /// - Parameter place: where to listen; by default on a free port of 127.0.0.1.
    package static func start(
        to serverPort: Int, host: String = "127.0.0.1", at place: (host: String, port: Int)? = nil
    ) async throws -> FaultProxy {
        try await self.start(balancing: [SocketAddress(ipAddress: host, port: serverPort)], at: place)
    }

    /// Starts a proxy that gives its connections to the servers in turn, without checking their health.
    package static func start(
        balancing servers: [SocketAddress], at place: (host: String, port: Int)? = nil
    ) async throws -> FaultProxy {
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        let place = try place ?? ("127.0.0.1", Ports.free())
        let state = try await loop.submit { NIOLoopBound(ProxyState(servers: servers), eventLoop: loop) }.get()
        let listener = try await ServerBootstrap(group: loop)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .childChannelOption(.autoRead, value: false)
            .childChannelOption(.allowRemoteHalfClosure, value: true)
            .childChannelOption(.tcpOption(.tcp_nodelay), value: 1)
            .childChannelInitializer { channel in
                state.value.accept(channel)
                return channel.eventLoop.makeSucceededVoidFuture()
            }
            .bind(host: place.host, port: place.port).get()
        return FaultProxy(host: place.host, port: place.port, listener: listener, state: state)
    }

    /// Breaks every open connection and returns their number.
    @discardableResult
    package func breakAll(_ how: Break) async throws -> Int { try await self.onLoop { $0.breakAll(how) } }

    /// Breaks the connection that carries the `count`-th byte from now in `direction`, right after that byte.
    package func breakAfter(_ count: Int, _ direction: Direction, _ how: Break) async throws {
        try await self.setTriggers([Trigger(bytes: count, direction: direction, how: how)])
    }

    /// Replaces the pending triggers and returns how many there were. Each starts to count when the one before it has fired.
    @discardableResult
    package func setTriggers(_ triggers: [Trigger]) async throws -> Int {
        try await self.onLoop { state in
            defer { state.triggers = triggers }
            return state.triggers.count
        }
    }

    /// Stops forwarding until `heal()`. No byte is lost, as in a short network outage.
    package func pause() async throws { try await self.onLoop { $0.setPaused(true) } }

    package func heal() async throws { try await self.onLoop { $0.setPaused(false) } }

    /// While set, new connections are accepted and reset at once.
    package func refuse(_ isRefusing: Bool) async throws { try await self.onLoop { $0.isRefusing = isRefusing } }

    package var counts: Counts { get async throws { try await self.onLoop { $0.counts } } }

    package func stop() async {
        try? await self.listener.close()
        _ = try? await self.breakAll(.reset)
    }

    private func onLoop<Value: Sendable>(_ body: @escaping @Sendable (ProxyState) -> Value) async throws -> Value {
        let state = self.state
        return try await state.eventLoop.submit { body(state.value) }.get()
    }
}

extension Channel {
    /// Makes the next close send RST. Must be called on the channel's event loop.
    package func resetOnClose() {
        _ = (self as? any SocketOptionProvider)?.setSoLinger(linger(l_onoff: 1, l_linger: 0))
    }
}

/// Confined to the proxy's event loop.
private final class ProxyState {
    var counts = FaultProxy.Counts()
    var triggers: [FaultProxy.Trigger] = []
    var isRefusing = false
    private(set) var isPaused = false
    private let servers: [SocketAddress]
    private var pairs: [ObjectIdentifier: ProxyPair] = [:]

    init(servers: [SocketAddress]) { self.servers = servers }

    func accept(_ channel: any Channel) {
        let pair = ProxyPair(state: self)
        self.pairs[ObjectIdentifier(pair)] = pair
        self.counts.connections += 1
        do {
            try channel.pipeline.syncOperations.addHandler(ProxyLeg(pair, .toServer))
        } catch {
            return channel.close(promise: nil)
        }
        let bound = NIOLoopBound(pair, eventLoop: channel.eventLoop)
        if self.isRefusing { return channel.eventLoop.execute { bound.value.cut(.reset) } }
        let leg = NIOLoopBound(ProxyLeg(pair, .toClient), eventLoop: channel.eventLoop)
        ClientBootstrap(group: channel.eventLoop)
            .channelOption(.autoRead, value: false)
            .channelOption(.allowRemoteHalfClosure, value: true)
            .channelInitializer { other in
                other.eventLoop.makeCompletedFuture { try other.pipeline.syncOperations.addHandler(leg.value) }
            }
            .connect(to: self.servers[self.counts.connections % self.servers.count])
            .whenComplete { result in
                if case .failure = result { bound.value.cut(.reset) } else { bound.value.readAgain() }
            }
    }

    func breakAll(_ how: FaultProxy.Break) -> Int {
        let open = self.pairs.values.filter { !$0.isBroken }
        for pair in open { pair.cut(how) }
        self.counts.breaks += open.count
        return open.count
    }

    func setPaused(_ isPaused: Bool) {
        self.isPaused = isPaused
        if !isPaused { for pair in Array(self.pairs.values) { pair.readAgain() } }
    }

    func forget(_ pair: ProxyPair) { self.pairs[ObjectIdentifier(pair)] = nil }

    /// How many of `count` bytes may pass, and the break that follows them.
    func pass(_ count: Int, _ direction: FaultProxy.Direction) -> (count: Int, FaultProxy.Break?) {
        guard let trigger = self.triggers.first, trigger.direction == direction else { return (count, nil) }
        guard trigger.bytes <= count else {
            self.triggers[0].bytes -= count
            return (count, nil)
        }
        self.triggers.removeFirst()
        self.counts.breaks += 1
        return (trigger.bytes, trigger.how)
    }
}

/// One connection through the proxy: the leg to the client and the leg to the server.
private final class ProxyPair {
    let state: ProxyState
    private(set) var isBroken = false
    private(set) var isSilent = false
    private var legs: [ProxyLeg] = []

    init(state: ProxyState) { self.state = state }

    func add(_ leg: ProxyLeg) { self.legs.append(leg) }

    func other(_ leg: ProxyLeg) -> ProxyLeg? { self.legs.first { $0 !== leg } }

    /// Whether to read: both legs are connected and the proxy is not paused, or the bytes are discarded anyway.
    var isPassing: Bool { self.isSilent || self.legs.count == 2 && !self.state.isPaused }

    func readAgain() { for leg in self.legs { leg.context?.channel.read() } }

    func cut(_ how: FaultProxy.Break) {
        self.isBroken = true
        if how == .silence {
            self.isSilent = true
            return self.readAgain()
        }
        if how == .finish { self.isSilent = true }
        for leg in self.legs { leg.cut(how) }
        if how == .reset { self.state.forget(self) }
    }

    func ended(_ leg: ProxyLeg) {
        self.legs.removeAll { $0 === leg }
        if self.isSilent {
            if self.legs.isEmpty { self.state.forget(self) }
        } else {
            self.isBroken = true
            for other in self.legs { other.cut(leg.hasFinished ? .finish : .reset) }
            self.state.forget(self)
        }
    }
}

/// One of the two sockets of a connection. What it reads travels in `direction`.
private final class ProxyLeg: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer

    private let pair: ProxyPair
    private let direction: FaultProxy.Direction
    private(set) var context: ChannelHandlerContext?
    private(set) var hasFinished = false

    init(_ pair: ProxyPair, _ direction: FaultProxy.Direction) {
        self.pair = pair
        self.direction = direction
    }

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        self.pair.add(self)
    }

    func handlerRemoved(context: ChannelHandlerContext) { self.context = nil }

    func read(context: ChannelHandlerContext) {
        let isWritable = self.pair.other(self)?.context?.channel.isWritable ?? false
        if self.pair.isSilent || self.pair.isPassing && isWritable { context.read() }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var bytes = self.unwrapInboundIn(data)
        guard !self.pair.isSilent, let other = self.pair.other(self)?.context else { return }
        let (count, how) = self.pair.state.pass(bytes.readableBytes, self.direction)
        if let part = bytes.readSlice(length: count) { other.writeAndFlush(NIOAny(part), promise: nil) }
        if let how { self.pair.cut(how) }
    }

    func channelReadComplete(context: ChannelHandlerContext) { context.channel.read() }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        if context.channel.isWritable { self.pair.other(self)?.context?.channel.read() }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard event as? ChannelEvent == .inputClosed else { return }
        self.hasFinished = true
        if self.pair.isSilent {
            context.close(promise: nil)
        } else {
            self.pair.other(self)?.context?.close(mode: .output, promise: nil)
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }

    func channelInactive(context: ChannelHandlerContext) { self.pair.ended(self) }

    func cut(_ how: FaultProxy.Break) {
        guard let context = self.context else { return }
        switch how {
        case .finish: context.close(mode: .output, promise: nil)
        case .silence: break
        case .reset:
            context.channel.resetOnClose()
            context.close(promise: nil)
        }
    }
}
