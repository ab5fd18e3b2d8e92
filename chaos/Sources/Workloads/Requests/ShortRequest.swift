import NIOCore
import NIOHTTP1
import NIOPosix
import NIOSSL
import NIOTLS
import Support

/// Where a `ShortRequest` goes.
package struct Endpoint: Sendable {
    fileprivate let host: String
    fileprivate let port: Int
    fileprivate let path: String
    fileprivate let tls: NIOSSLContext?
    /// Nil if `host` is a name.
    fileprivate let address: SocketAddress?

    package init(host: String, port: Int, path: String, usesTLS: Bool) throws {
        self.host = host
        self.port = port
        self.path = path
        self.tls = usesTLS ? try Sockets.clientTLS(protocol: "http/1.1") : nil
        self.address = try? SocketAddress(ipAddress: host, port: port)
    }

    /// Sends one request. Returns why it failed, or nil for a 2xx response.
    package func get(timeout: Duration) async -> String? {
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        return await withCheckedContinuation { continuation in
            loop.execute {
                ShortRequest(due: .now(), timeout: TimeAmount(timeout), loop: loop) { continuation.resume(returning: $1) }
                    .send(to: self)
            }
        }
    }
}

/// One GET request on a new connection, with the time of each phase. Bound to its event loop.
final class ShortRequest: ChannelInboundHandler {
    typealias InboundIn = HTTPClientResponsePart

    private(set) var connectedAt: NIODeadline?
    private(set) var securedAt: NIODeadline?
    /// The backend that responded.
    private(set) var server: String?
    private let timeout: TimeAmount
    private let loop: any EventLoop
    private var endpoint: Endpoint?
    private var phase = "connecting"
    private var status: UInt = 0
    private var deadline: Scheduled<Void>?
    private var context: ChannelHandlerContext?
    private var onEnd: ((ShortRequest, _ failure: String?) -> Void)?

    /// - Parameter timeout: counts from `due`.
    init(due: NIODeadline, timeout: TimeAmount, loop: any EventLoop, onEnd: @escaping (ShortRequest, _ failure: String?) -> Void)
    {
        self.timeout = timeout
        self.loop = loop
        self.onEnd = onEnd
        self.deadline = loop.assumeIsolated().scheduleTask(deadline: due + timeout) {
            self.fail("timed out after \(timeout.nanoseconds / 1_000_000) ms")
        }
    }

    func send(to endpoint: Endpoint) {
        self.endpoint = endpoint
        let bootstrap = Sockets.client(on: self.loop, timeout: self.timeout) { pipeline in
            if let tls = endpoint.tls {
                let name = endpoint.address == nil ? endpoint.host : nil
                try pipeline.addHandler(NIOSSLClientHandler(context: tls, serverHostname: name))
            }
            try pipeline.addHTTPClientHandlers()
            try pipeline.addHandler(self)
        }
        // An address skips the resolver, whose thread hop would count as latency.
        let connecting = endpoint.address.map(bootstrap.connect) ?? bootstrap.connect(host: endpoint.host, port: endpoint.port)
        connecting.assumeIsolated().whenFailure { self.fail(FailureText.of($0)) }
    }

    func fail(_ why: String) { self.end("\(self.phase): \(why)") }

    private func end(_ failure: String?) {
        guard let onEnd else { return }
        self.onEnd = nil
        self.deadline?.cancel()
        onEnd(self, failure)
        self.context?.close(promise: nil)
        self.context = nil
    }

    func channelActive(context: ChannelHandlerContext) {
        // It may have timed out while connecting.
        guard self.onEnd != nil else { return context.close(promise: nil) }
        self.context = context
        self.connectedAt = .now()
        if self.endpoint?.tls == nil { self.writeRequest(context) } else { self.phase = "TLS handshake" }
        context.fireChannelActive()
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard case TLSUserEvent.handshakeCompleted = event else { return context.fireUserInboundEventTriggered(event) }
        self.securedAt = .now()
        self.writeRequest(context)
    }

    private func writeRequest(_ context: ChannelHandlerContext) {
        guard let endpoint else { return }
        self.phase = "request"
        let host = endpoint.host.contains(":") ? "[\(endpoint.host)]" : endpoint.host
        context.sendGet(
            endpoint.path, headers: ["host": "\(host):\(endpoint.port)", "connection": "close", "user-agent": "gotunnel-chaos"])
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch self.unwrapInboundIn(data) {
        case .head(let head):
            self.status = head.status.code
            self.server = head.headers.first(name: "X-Server").map { PrintableText.clean($0) }
        case .body: break
        case .end: if (200..<300).contains(self.status) { self.end(nil) } else { self.fail("status \(self.status)") }
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { self.fail(FailureText.of(error)) }

    func channelInactive(context: ChannelHandlerContext) {
        self.fail(FailureText.closedEarly)
        context.fireChannelInactive()
    }
}
