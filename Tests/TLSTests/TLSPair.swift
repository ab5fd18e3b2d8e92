import Foundation
import Identity
import NIOConcurrencyHelpers
import NIOCore
import NIOEmbedded
import NIOTLS
import Settings
import TLSAPI
import TLSProviders
import Testing

/// The providers of a client and a server.
struct Providers: Sendable, CustomTestStringConvertible {
    let client: TLSProviderName
    let server: TLSProviderName

    static let all = TLSProviderName.allCases.flatMap { client in
        TLSProviderName.allCases.map { Providers(client: client, server: $0) }
    }

    var testDescription: String { "\(self.client) to \(self.server)" }
}

/// A CA with a server and a client certificate.
struct TestPKI {
    let authority: CertificateAuthority
    let server: IssuedCertificate
    let client: IssuedCertificate

    init() throws {
        self.authority = try CertificateAuthority.create(cluster: "test", at: Date())
        self.server = try self.authority.issue(role: .server, name: "server-1", at: Date())
        self.client = try self.authority.issue(role: .client, name: "worker-1", at: Date())
    }
}

extension IssuedCertificate {
    var tls: TLSIdentity { TLSIdentity(chainPEM: self.certificatePEM, keyPEM: self.keyPEM) }
}

/// One end of a connection in memory, which records what passes its TLS handler.
final class TLSEnd: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    enum Event: Equatable {
        case completed(String?)
        case inputClosed
        case error(TLSError)
        case inactive
    }

    struct Verification {
        let chain: [[UInt8]]
        let verdict: EventLoopPromise<Bool>
    }

    let channel = EmbeddedChannel()
    private let socket = SocketSide()
    private let verifications = NIOLockedValueBox<[Verification]>([])
    private(set) var events: [Event] = []
    private(set) var received = ByteBuffer()
    var onRead: ((ChannelHandlerContext) -> Void)?

    init(_ provider: TLSProviderName, _ role: TLSRole, applicationProtocol: String? = "test/1") throws {
        let pipeline = self.channel.pipeline.syncOperations
        try pipeline.addHandler(self.socket)
        try provider.library.makeFactory(for: role, applicationProtocol: applicationProtocol)
            .addHandlers(to: pipeline, serverName: nil) { [verifications] chain, verdict in
                verifications.withLockedValue { $0.append(Verification(chain: chain, verdict: verdict)) }
            }
        try pipeline.addHandler(self)
        try self.channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
    }

    /// The reads that have reached the socket.
    var reads: Int { self.socket.reads }
    var isOutputClosed: Bool { self.socket.isOutputClosed }
    var errors: [TLSError] { self.events.compactMap { if case .error(let error) = $0 { error } else { nil } } }

    /// The oldest chain that waits for a verdict.
    func nextVerification() -> Verification? { self.verifications.withLockedValue { $0.isEmpty ? nil : $0.removeFirst() } }

    func send(_ bytes: ByteBuffer) { self.channel.writeAndFlush(bytes, promise: nil) }
    func send(_ text: String) { self.send(ByteBuffer(string: text)) }

    /// The ciphertext that was flushed since the last call.
    func takeOutput() throws -> ByteBuffer {
        self.channel.embeddedEventLoop.run()
        var all = ByteBuffer()
        while let piece = try self.channel.readOutbound(as: ByteBuffer.self) { all.writeImmutableBuffer(piece) }
        return all
    }

    /// Passes ciphertext in, in reads of at most `size` bytes.
    func feed(_ ciphertext: ByteBuffer, size: Int = 65_536) {
        var rest = ciphertext
        while self.channel.isActive, rest.readableBytes > 0, let piece = rest.readSlice(length: min(size, rest.readableBytes)) {
            self.channel.pipeline.fireChannelRead(piece)
            self.channel.pipeline.fireChannelReadComplete()
        }
        self.channel.embeddedEventLoop.run()
    }

    /// Closes the connection below TLS.
    func drop() {
        self.channel.pipeline.syncOperations.tlsContext?.close(promise: nil)
        self.channel.embeddedEventLoop.run()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        self.received.writeImmutableBuffer(self.unwrapInboundIn(data))
        self.onRead?(context)
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if case .handshakeCompleted(let name) = event as? TLSUserEvent { self.events.append(.completed(name)) }
        if case .inputClosed = event as? ChannelEvent { self.events.append(.inputClosed) }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        guard let error = error as? TLSError else {
            _ = Issue.record(error, "not a TLSError")
            return
        }
        self.events.append(.error(error))
    }

    func channelInactive(context: ChannelHandlerContext) { self.events.append(.inactive) }
}

/// Adds what an `EmbeddedChannel` lacks: half-close, and a count of reads.
private final class SocketSide: ChannelOutboundHandler {
    typealias OutboundIn = ByteBuffer

    private(set) var reads = 0
    private(set) var isOutputClosed = false

    func read(context: ChannelHandlerContext) { self.reads += 1 }

    func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        guard mode == .output else { return context.close(mode: mode, promise: promise) }
        self.isOutputClosed = true
        promise?.succeed()
    }
}

/// A client and a server, connected in memory.
final class TLSPair {
    let client: TLSEnd
    let server: TLSEnd

    init(client: TLSEnd, server: TLSEnd) {
        self.client = client
        self.server = server
    }

    convenience init(
        _ providers: Providers, _ pki: TestPKI, presenting identity: TLSIdentity? = nil,
        asking clientCertificate: TLSRole.ClientCertificate = .notRequested
    ) throws {
        self.init(
            client: try TLSEnd(providers.client, .client(identity)),
            server: try TLSEnd(providers.server, .server(pki.server.tls, clientCertificate: clientCertificate)))
    }

    deinit {
        self.client.drop()
        self.server.drop()
    }

    /// A pair that has completed its handshake.
    static func connected(_ providers: Providers) throws -> TLSPair {
        let pair = try TLSPair(providers, TestPKI())
        try pair.acceptServer()
        try #require(pair.client.events == [.completed("test/1")] && pair.server.events == [.completed("test/1")])
        return pair
    }

    /// Runs the handshake until the client has accepted the server's chain, and as far as it then gets. Returns that chain.
    @discardableResult
    func acceptServer(size: Int = 65_536) throws -> [[UInt8]] {
        try self.exchange(size: size)
        let verification = try #require(self.client.nextVerification())
        verification.verdict.succeed(true)
        try self.exchange(size: size)
        return verification.chain
    }

    /// Moves ciphertext both ways until there is none.
    func exchange(size: Int = 65_536) throws {
        while true {
            let (up, down) = (try self.client.takeOutput(), try self.server.takeOutput())
            guard up.readableBytes + down.readableBytes > 0 else { return }
            self.server.feed(up, size: size)
            self.client.feed(down, size: size)
        }
    }
}
