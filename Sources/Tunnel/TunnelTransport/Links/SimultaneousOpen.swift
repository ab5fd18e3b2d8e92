import NIOCore

/// A TCP connection that both ends dial at once (RFC 9293, section 3.5), so that each NAT takes the other's SYN for a reply.
///
/// The connection uses the source port of a link with a server. That server knows the port's public address, which most NATs then
/// use for any destination (RFC 5382, REQ-1).
package struct SimultaneousOpen: LinkConnector {
    /// Time for three SYNs.
    package static let timeout: TimeAmount = .seconds(4)
    /// A NAT may reset a SYN that comes too early.
    private static let retries: Int = 2
    private static let retryInterval: TimeAmount = .milliseconds(500)

    private let source: SocketAddress

    /// Nil if the session has no link.
    package init?(sharingPortWith session: SessionDriver) {
        guard let link = session.link, let source = link.socketAddresses?.local else { return nil }
        link.setOption(.socketOption(.so_reuseaddr), 1)
        self.source = source
    }

    package func connect(_ original: ConnectorRequest) -> EventLoopFuture<any Channel> {
        var request: ConnectorRequest = original
        request.uplink.address = self.source
        request.connectTimeout = Self.timeout
        return self.connect(request, at: request.eventLoop.now, retries: Self.retries)
    }

    private func connect(_ request: ConnectorRequest, at time: NIODeadline, retries: Int) -> EventLoopFuture<any Channel> {
        TCPConnector(sharesPort: true).connect(request).flatMapError { error in
            guard retries > 0, ConnectFailure(error).code == .connectionRefused else {
                return request.eventLoop.makeFailedFuture(error)
            }
            // Counted from the first, so that the two ends stay in step.
            let next: NIODeadline = time + Self.retryInterval
            return request.eventLoop.flatScheduleTask(deadline: next) { self.connect(request, at: next, retries: retries - 1) }
                .futureResult
        }
    }
}

extension LinkServer {
    /// Dials, and then takes the connection as if it had been accepted.
    /// - Returns: why there is no connection; nil if there is one.
    package func accept(
        by open: SimultaneousOpen, host: String, port: Int, uplink: Uplink, on loop: any EventLoop
    ) -> EventLoopFuture<HandshakeError?> {
        let request = ConnectorRequest(
            host: host, port: port, eventLoop: loop, connectTimeout: SimultaneousOpen.timeout,
            handshakeTimeout: self.handshakeLimit,
            uplink: uplink)
        return open.connect(request).flatMap { channel -> EventLoopFuture<any Channel> in
            defer { channel.close(promise: nil) }
            guard let socket = ListeningSocket.duplicate(channel) else {
                return loop.makeFailedFuture(ChannelError.alreadyClosed)
            }
            return self.open(socket, origin: LinkOrigin(source: channel.remoteAddress, carrier: .tcp), on: loop) {
                try $0.pipeline.syncOperations.addHandler(EntryHandler(server: self))
            }
        }.map { _ in nil }.recover { HandshakeError(connecting: $0) }
    }
}
