import Glibc
import NIOCore
import NIOPosix

/// Obtains the byte stream that a link's TLS runs on. A connector may be built on another: a proxy on TCP, WebSocket on either.
package protocol LinkConnector: Sendable {
    /// Call on `request.eventLoop`.
    ///
    /// - Returns: an active TCP channel. A handler added to the end of its pipeline exchanges bytes with the server, which never
    ///   speaks first. A `HandshakeError` is reported as it is, and any other error as a failure to connect.
    func connect(_ request: ConnectorRequest) -> EventLoopFuture<any Channel>
}

/// Where a connector connects to, and the options of the TCP connection at the bottom.
package struct ConnectorRequest: Sendable {
    /// A name, or an IP address without brackets.
    package var host: String
    package var port: Int
    package var eventLoop: any EventLoop
    /// For the TCP connection, including the name lookup.
    package var connectTimeout: TimeAmount
    /// For each exchange that follows it, such as a proxy's.
    package var handshakeTimeout: TimeAmount
    /// The source address; nil lets the kernel choose.
    package var localAddress: SocketAddress?
    /// A client's choice, which goes before `localAddress`.
    package var uplink = Uplink()
    /// `TCP_MAXSEG`, which also lowers the segment size that the other end is told.
    package var maxSegment: Int?

    var addressText: String { self.host.contains(":") ? "[\(self.host)]:\(self.port)" : "\(self.host):\(self.port)" }
}

/// A direct TCP connection.
struct TCPConnector: LinkConnector {
    /// Whether another connection has the source port too.
    var sharesPort: Bool = false

    func connect(_ request: ConnectorRequest) -> EventLoopFuture<any Channel> {
        var bootstrap = ClientBootstrap(group: request.eventLoop).linkOptions().connectTimeout(request.connectTimeout)
        if self.sharesPort { bootstrap = bootstrap.channelOption(.socketOption(.so_reuseaddr), value: 1) }
        if let size = request.maxSegment {
            bootstrap = bootstrap.channelOption(.tcpOption(.init(rawValue: TCP_MAXSEG)), value: size)
        }
        if let address = request.uplink.address ?? request.localAddress { bootstrap = bootstrap.bind(to: address) }
        if request.uplink.interface != nil || request.uplink.mark != 0 {
            bootstrap = bootstrap.channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture { try request.uplink.configure(channel.descriptor ?? -1) }
            }
        }
        let channel = bootstrap.reach(host: request.host, port: request.port, on: request.eventLoop, by: .ofServers)
        return channel.flatMapErrorThrowing { error in
            guard let problem = request.uplink.problem(dialling: request.host) else { throw error }
            throw HandshakeError(connectFailure: problem)
        }
    }
}

extension HandshakeError {
    package init(connectFailure reason: String) {
        self.init(.disconnected, reason)
        self.isConnectFailure = true
    }

    /// The error of a connector.
    init(connecting error: any Error) {
        if let error = error as? HandshakeError {
            self = error
            return
        }
        let failure = ConnectFailure(error)
        self.init(connectFailure: failure.reason)
        self.isConnectionRefused = failure.code == .connectionRefused
    }
}
