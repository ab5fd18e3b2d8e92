import Addresses
import Identity
import Kubernetes
import NIOCore
import NIOPosix
import NIOSSL
import NIOTLS
import Settings
import Support
import TunnelTransport
import TunnelWire

/// Makes a TLS handshake and closes the connection. It sends no credentials and no request, so by default it verifies no
/// certificate.
///
/// The probe uses NIOSSL, as the Kubernetes client does: the links' TLS providers speak only TLS 1.3, which a kubelet may not
/// offer.
struct TLSProbe: Sendable {
    let timeout: Duration
    private let context: NIOSSLContext?

    /// - Parameter authorities: PEM texts. If any of them has a certificate, the handshake fails unless one has signed the server's.
    init(timeout: Duration, trusting authorities: [String] = []) {
        let roots: [NIOSSLCertificate] = authorities.flatMap {
            (try? NIOSSLCertificate.trustAnchors(inPEM: Array($0.utf8))) ?? []
        }
        var configuration = TLSConfiguration.makeClientConfiguration()
        configuration.certificateVerification = roots.isEmpty ? .none : .noHostnameVerification
        configuration.trustRoots = .certificates(roots)
        configuration.shutdownTimeout = .milliseconds(200)
        self.context = try? NIOSSLContext(configuration: configuration)
        self.timeout = timeout
    }

    /// Like Kubernetes' clients, it falls back to a name's other family.
    /// - Parameter source: is used if the target has its family.
    func handshake(with target: HostPort, from source: IPAddress? = nil) async -> TLSOutcome {
        switch await Lookup.addresses(of: target, timeout: self.timeout) {
        case .failure(let failure): return .unreachable(failure.description)
        case .success(let addresses):
            let outcome: TLSOutcome = await self.handshake(at: addresses[0], port: target.port, from: source)
            guard case .unreachable = outcome,
                let other = addresses.first(where: { $0.address?.isIPv6 != addresses[0].address?.isIPv6 })
            else { return outcome }
            return await self.handshake(at: other, port: target.port, from: source)
        }
    }

    private func handshake(at address: HostPort, port: Int, from source: IPAddress?) async -> TLSOutcome {
        await self.run(request: nil) { bootstrap in
            let own: IPAddress? = source?.isIPv6 == address.address?.isIPv6 ? source : nil
            let local: SocketAddress? = own.flatMap { try? SocketAddress(ipAddress: "\($0)", port: 0) }
            return (local.map(bootstrap.bind) ?? bootstrap).connect(host: "\(address.host)", port: port)
        }
    }

    /// Takes ownership of a connected socket.
    func handshake(over descriptor: CInt) async -> TLSOutcome {
        await self.run(request: nil) { $0.withConnectedSocket(descriptor) }
    }

    /// Sends the same request as kube-apiserver.
    func handshake(with target: String, throughSocket path: String) async -> TLSOutcome {
        await self.run(request: "CONNECT \(target) HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n") {
            $0.connect(unixDomainSocketPath: path)
        }
    }

    private func run(request: String?, connect: (ClientBootstrap) -> EventLoopFuture<any Channel>) async -> TLSOutcome {
        guard let context else { return .handshakeFailed("the TLS library cannot be initialized") }
        let loop = MultiThreadedEventLoopGroup.singleton.any()
        let outcome = loop.makePromise(of: TLSOutcome.self)
        let bootstrap = ClientBootstrap(group: loop).connectTimeout(TimeAmount(self.timeout)).channelInitializer { channel in
            channel.eventLoop.makeCompletedFuture {
                try channel.pipeline.syncOperations.addHandler(
                    Handler(request: request, tls: context, timeout: self.timeout, outcome: outcome))
            }
        }
        connect(bootstrap).whenFailure { outcome.succeed(.unreachable(ConnectFailure($0).reason)) }
        return (try? await outcome.futureResult.get()) ?? .unreachable("cancelled")
    }
}

private final class Handler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    private let request: String?
    private let tls: NIOSSLContext
    private let timeout: Duration
    private let outcome: EventLoopPromise<TLSOutcome>
    /// The response to CONNECT so far; nil once TLS has begun.
    private var response: ByteBuffer? = ByteBuffer()
    private var parser = HTTPHead.Parser()
    private var timer: Scheduled<Void>?

    init(request: String?, tls: NIOSSLContext, timeout: Duration, outcome: EventLoopPromise<TLSOutcome>) {
        self.request = request
        self.tls = tls
        self.timeout = timeout
        self.outcome = outcome
    }

    func channelActive(context: ChannelHandlerContext) {
        self.timer = context.eventLoop.assumeIsolated().scheduleTask(in: TimeAmount(self.timeout)) {
            self.fail(context, "no answer in time")
        }
        guard let request else {
            self.startTLS(context)
            return
        }
        context.writeAndFlush(NIOAny(ByteBuffer(string: request)), promise: nil)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard var response = self.response else { return }
        response.writeImmutableBuffer(self.unwrapInboundIn(data))
        self.response = response
        do {
            if let head = try self.parser.read(from: &response) { self.judge(head.startLine, context) }
        } catch {
            self.fail(context, "the answer is not HTTP")
        }
    }

    private func judge(_ statusLine: String, _ context: ChannelHandlerContext) {
        switch HTTPHead.statusCode(in: statusLine) {
        case nil: self.fail(context, "the answer is not HTTP")
        case 200: self.startTLS(context)
        case let status?:
            let reason: String = statusLine.split(separator: " ", maxSplits: 2).dropFirst(2).joined()
            self.finish(context, .rejected(ConnectError(status, reason)))
        }
    }

    private func startTLS(_ context: ChannelHandlerContext) {
        self.response = nil
        do {
            let handler = try NIOSSLClientHandler(context: self.tls, serverHostname: nil)
            try context.pipeline.syncOperations.addHandler(handler, position: .first)
        } catch {
            self.errorCaught(context: context, error: error)
        }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard case .handshakeCompleted? = event as? TLSUserEvent else { return }
        // The connection has worked even if its certificate's names stay unknown.
        let certificate = try? context.pipeline.syncOperations.nioSSL_peerCertificate()?.toDERBytes()
        self.finish(context, .connected(names: certificate.map(CertificateNames.of) ?? []))
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        guard error is NIOSSLError || error is BoringSSLError else {
            self.fail(context, ConnectFailure(error).reason)
            return
        }
        // The library's description includes its source paths; only the reason code is of use.
        let code = "\(error)".firstMatch(of: /OPENSSL_internal:(\w+)/)?.1
        self.fail(context, code.map { $0.lowercased().replacing("_", with: " ") } ?? "connection closed")
    }

    func channelInactive(context: ChannelHandlerContext) { self.fail(context, "connection closed") }

    private func fail(_ context: ChannelHandlerContext, _ reason: String) {
        self.finish(context, self.response == nil ? .handshakeFailed(reason) : .unreachable(reason))
    }

    private func finish(_ context: ChannelHandlerContext, _ outcome: TLSOutcome) {
        guard let timer = self.timer.take() else { return }
        timer.cancel()
        self.outcome.succeed(outcome)
        context.close(promise: nil)
    }
}
