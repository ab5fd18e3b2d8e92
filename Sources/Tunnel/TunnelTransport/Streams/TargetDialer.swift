import Glibc
import NIOCore
import NIOPosix
import TunnelWire

/// Connects to the targets of services and exposures. Bound to its event loop.
final class TargetDialer {
    typealias Completion = (Result<StreamSocket, Refusal>) -> Void

    private static let retryInterval = Duration.milliseconds(20)

    private let eventLoop: any EventLoop
    private let allocator: StreamReadAllocator
    /// The bootstrap for sockets that are already connected.
    private lazy var adopter = self.bootstrap { _ in }

    init(eventLoop: any EventLoop, allocator: StreamReadAllocator) {
        self.eventLoop = eventLoop
        self.allocator = allocator
    }

    /// Dials `target`. `completion` is called once, possibly before this returns.
    ///
    /// Most targets are on loopback and connect at once. In that case this returns a function that creates the channel and calls
    /// `completion`; the caller must call it exactly once.
    func dial(_ target: DialTarget, timeout: Duration, completion: @escaping Completion) -> (() -> Void)? {
        do {
            if let socket = try target.loopback.flatMap(LoopbackConnection.make) {
                return { Self.complete(self.adopter.withConnectedSocket(socket), target, completion) }
            }
            if DescriptorReserve.isReached() { throw DescriptorReserve.refusal }
        } catch let error as IOError where error.errnoCode == EAGAIN && target.isUnix && timeout > Self.retryInterval {
            // The listen queue is full. TCP would repeat its SYN; a Unix socket cannot wait without blocking.
            self.eventLoop.assumeIsolated().scheduleTask(in: TimeAmount(Self.retryInterval)) {
                self.dial(target, timeout: timeout - Self.retryInterval, completion: completion)?()
            }
            return nil
        } catch {
            completion(.failure(Self.refusal(error, target)))
            return nil
        }
        var bootstrap = self.bootstrap { options in
            if target.host == "localhost" || (try? SocketAddress(ipAddress: target.host, port: 0))?.isLoopback == true {
                // Set before connecting, so that the advertised window matches.
                try options.setOption(.socketOption(.so_rcvbuf), value: StreamOptions.receiveBuffer)
            }
            // Skip TCP keepalive on loopback: the peer cannot vanish while this machine is up.
            for entry in StreamOptions.keepalive where target.loopback == nil {
                try options.setOption(entry.option, value: entry.value)
            }
        }
        if let source = target.source { bootstrap = bootstrap.bindTransparently(to: source) }
        let channel = bootstrap.connectTimeout(.nanoseconds(timeout.wholeNanoseconds))
            .reach(host: target.host, port: target.port, on: self.eventLoop)
        Self.complete(channel, target, completion)
        return nil
    }

    private func bootstrap(_ configure: @escaping @Sendable (any NIOSynchronousChannelOptions) throws -> Void) -> ClientBootstrap
    {
        ClientBootstrap(group: self.eventLoop).channelInitializer { [allocator] channel in
            // Runs once per connection attempt when a name has several addresses, so each needs its own handler.
            channel.eventLoop.makeCompletedFuture {
                try StreamOptions.apply(to: channel, allocator)
                if let options = channel.syncOptions { try configure(options) }
                try channel.pipeline.syncOperations.addHandler(StreamSocket())
            }
        }
    }

    private static func complete(
        _ channel: EventLoopFuture<any Channel>, _ target: DialTarget, _ completion: @escaping Completion
    ) {
        channel.assumeIsolated().whenComplete { result in
            do {
                let channel = try result.get()
                if let header = target.header { try self.send(header, on: channel) }
                completion(.success(try channel.pipeline.syncOperations.handler(type: StreamSocket.self)))
            } catch {
                completion(.failure(self.refusal(error, target)))
            }
        }
    }

    /// Bypasses the channel, as the stream's own writes will. A new socket takes so few bytes at once, unless it is closed.
    private static func send(_ header: ByteBuffer, on channel: any Channel) throws {
        if channel.descriptor.map({ DirectWrite.send([header], to: $0) }) == header.readableBytes { return }
        channel.close(promise: nil)
        throw IOError(errnoCode: ECONNRESET, reason: "write")
    }

    static func refusal(_ error: any Error, _ target: DialTarget) -> Refusal {
        let failure = ConnectFailure(error, target)
        return Refusal(failure.code, "\(target): \(failure.reason)")
    }
}
