import Glibc
import NIOCore
import NIOPosix
import Support
import TunnelWire

/// A health check that only opens a connection.
package enum TCPProbe {
    private static let retryInterval = Duration.milliseconds(100)

    /// Nil if the target accepts a connection within `timeout`, otherwise the printable reason.
    package static func check(_ target: DialTarget, timeout: Duration, group: any EventLoopGroup) async -> String? {
        do {
            try await self.connect(to: target, timeout: timeout, on: group.next()).get().close(promise: nil)
            return nil
        } catch let error as IOError where error.errnoCode == EAGAIN && timeout > Self.retryInterval {
            // The listen queue of a Unix socket is full. With TCP, the kernel would keep trying until the timeout.
            await Task.pause(for: Self.retryInterval)
            return await self.check(target, timeout: Task.isCancelled ? .zero : timeout - Self.retryInterval, group: group)
        } catch {
            return ConnectFailure(error, target).reason
        }
    }

    /// As `check`, but the target's program never gets the connection: Linux holds the handshake's last ACK back for 200 ms if
    /// TCP_DEFER_ACCEPT is set, and a reset takes its place.
    package static func knock(at target: DialTarget, timeout: Duration, group: any EventLoopGroup) async -> String? {
        let eventLoop: any EventLoop = group.next()
        let bootstrap: ClientBootstrap = Self.bootstrap(on: eventLoop, timeout: timeout)
            .channelOption(.tcpOption(.init(rawValue: TCP_DEFER_ACCEPT)), value: 1)
        let ended: EventLoopFuture<Void> = Self.connect(bootstrap, to: target, on: eventLoop).map { channel in
            channel.setResetsOnClose(true)
            channel.close(promise: nil)
        }
        do { try await ended.get() } catch { return ConnectFailure(error, target).reason }
        return nil
    }

    /// Connects, and sends the PROXY header if the target expects one: it would log a connection without it as an error.
    /// The header has the connection's own addresses, because some servers reject one without any.
    package static func connect(
        to target: DialTarget, timeout: Duration, on eventLoop: any EventLoop
    ) -> EventLoopFuture<any Channel> {
        let connected = Self.connect(Self.bootstrap(on: eventLoop, timeout: timeout), to: target, on: eventLoop)
        guard let version = target.proxyProtocol else { return connected }
        return connected.flatMap { channel in
            let header = ProxyHeader(source: channel.localAddress, destination: channel.remoteAddress)
            return channel.writeAndFlush(header.encoded(version)).map { channel }
        }
    }

    private static func bootstrap(on eventLoop: any EventLoop, timeout: Duration) -> ClientBootstrap {
        ClientBootstrap(group: eventLoop).connectTimeout(.nanoseconds(timeout.wholeNanoseconds))
    }

    private static func connect(
        _ bootstrap: ClientBootstrap, to target: DialTarget, on eventLoop: any EventLoop
    ) -> EventLoopFuture<any Channel> {
        target.loopback.map(bootstrap.connect(to:)) ?? bootstrap.reach(host: target.host, port: target.port, on: eventLoop)
    }
}
