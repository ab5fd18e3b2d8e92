import Addresses
import NIOCore
import NIOHTTP1
import NIOSSL

/// The request of a health check.
///
/// HTTP is spoken without `HTTPClient`, which can neither send a PROXY header ahead of TLS nor mark its socket.
package struct HTTPProbe: Sendable {
    package enum Security: Sendable {
        case plain, verified
        /// Skips certificate verification: a health check sends nothing confidential.
        case unverified
    }

    private let path: String
    private let address: HostPort?
    private let security: Security

    /// Loaded on first use, because it reads the system's authorities.
    private static let verifying = Result { try NIOSSLContext(configuration: .makeClientConfiguration()) }
    private static let trusting = Result {
        var configuration = TLSConfiguration.makeClientConfiguration()
        configuration.certificateVerification = .none
        configuration.trustRoots = .certificates([])
        return try NIOSSLContext(configuration: configuration)
    }

    /// - Parameter address: nil for a Unix socket.
    package init(path: String, at address: HostPort?, _ security: Security) {
        self.path = path
        self.address = address
        self.security = security
    }

    /// Returns the status code of the answer, and closes the connection.
    package func status(over connection: EventLoopFuture<any Channel>, timeout: Duration) async throws -> UInt {
        let status: EventLoopPromise<UInt> = connection.eventLoop.makePromise()
        let limit = TimeAmount(timeout)
        let deadline: Scheduled<Void> = connection.eventLoop.scheduleTask(in: limit) {
            status.fail(ChannelError.connectTimeout(limit))
        }
        defer { deadline.cancel() }
        connection.flatMapThrowing { channel in
            status.futureResult.whenComplete { _ in channel.close(promise: nil) }
            try self.request(on: channel, status)
        }.cascadeFailure(to: status)
        return try await withTaskCancellationHandler {
            try await status.futureResult.get()
        } onCancel: {
            status.fail(CancellationError())
        }
    }

    private func request(on channel: any Channel, _ status: EventLoopPromise<UInt>) throws {
        let pipeline: ChannelPipeline.SynchronousOperations = channel.pipeline.syncOperations
        if self.security != .plain {
            let tls: NIOSSLContext = try (self.security == .verified ? Self.verifying : Self.trusting).get()
            // Without a name, the certificate is checked against the IP address of the connection.
            let name: String? = if case .name(let name) = self.address?.host ?? .name("localhost") { name } else { nil }
            try pipeline.addHandler(NIOSSLClientHandler(context: tls, serverHostname: name))
        }
        try pipeline.addHTTPClientHandlers()
        try pipeline.addHandler(StatusReader(status: status))
        let isDefaultPort: Bool = self.address?.port == (self.security == .plain ? 80 : 443)
        let host: Substring = self.address.map { "\($0)".dropLast(isDefaultPort ? ":\($0.port)".count : 0) } ?? "localhost"
        let head = HTTPRequestHead(
            version: .http1_1, method: .GET, uri: self.path, headers: ["Host": String(host), "Connection": "close"])
        pipeline.write(NIOAny(HTTPClientRequestPart.head(head)), promise: nil)
        pipeline.writeAndFlush(NIOAny(HTTPClientRequestPart.end(nil)), promise: nil)
    }
}

/// Reports the status of a response. The body is not awaited: it may never end.
private final class StatusReader: ChannelInboundHandler {
    typealias InboundIn = HTTPClientResponsePart

    private let status: EventLoopPromise<UInt>

    init(status: EventLoopPromise<UInt>) { self.status = status }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        if case .head(let head) = self.unwrapInboundIn(data) { self.status.succeed(head.status.code) }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { self.status.fail(error) }

    func channelInactive(context: ChannelHandlerContext) { self.status.fail(ChannelError.eof) }
}
