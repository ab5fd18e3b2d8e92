import Addresses
import Daemon
import Glibc
import Identity
import Logging
import NIOCore
import Settings
import TLSProviders
import TunnelTransport
import TunnelWire

/// The listener at `client.listen`, for servers that dial this worker and for direct links. Bound to its event loop.
package final class WorkerPort: ClientSessionProvider {
    /// What authenticates other workers, by name.
    private struct PairKeys: DialerKeys {
        let keys = Live<[String: AuthenticationKey]>([:])
        let expectsStrangers: Bool = true

        func key(for dialer: Hello) -> AuthenticationKey? { dialer.isRequestLink ? nil : self.keys.current[dialer.name] }
    }

    private enum State {
        case closed
        case binding
        case listening(any Channel)
        case failed(String)
    }

    /// How long a setup command waits for a server to dial: several of their longest pauses.
    package static let dialTimeout: TimeAmount = .seconds(15)
    private static let retryInterval: TimeAmount = .seconds(2)
    /// The acceptor sends its HELLO to anybody, so that says nothing about this machine.
    private static let party = LocalParty(
        role: .server, name: "worker", installation: WireID(high: 0, low: 0), instance: WireID(high: 0, low: 0), software: "")

    let address: HostPort
    let pool: DialledConnectionPool
    weak var sessionProvider: (any ClientSessionProvider)?
    /// Called when it has begun to listen, or has failed to.
    var onChange: () -> Void = {}
    private let provider: TLSProviderName
    private let environment: TransportEnvironment
    private let inherited: InheritedSockets?
    private let logger: Logger
    private let pairKeys = PairKeys()
    private var state: State = .closed
    private var isWanted: Bool = false
    /// Nil until it has been opened.
    private(set) var server: LinkServer?

    init(
        at address: HostPort, provider: TLSProviderName, environment: TransportEnvironment, inherited: InheritedSockets?,
        logger: Logger
    ) {
        self.address = address
        self.pool = DialledConnectionPool(eventLoop: environment.eventLoop)
        self.provider = provider
        self.environment = environment
        self.inherited = inherited
        self.logger = logger
    }

    /// For a setup command: listens until a server that knows the key has dialled. Call it on `eventLoop`.
    package static func takeDialledConnection(
        at address: HostPort, key: AuthenticationKey, on eventLoop: any EventLoop
    ) -> EventLoopFuture<any Channel> {
        let environment = TransportEnvironment(
            eventLoop: eventLoop, budget: MemoryBudget(limit: 1 << 20), metrics: TransportMetrics())
        let logger = Logger(label: "") { _ in SwiftLogNoOpLogHandler() }
        let port = WorkerPort(at: address, provider: .default, environment: environment, inherited: nil, logger: logger)
        return port.bind().assumeIsolated().flatMap { listener in
            port.pool.take(from: nil, accepting: key, timeout: Self.dialTimeout).assumeIsolated().always { _ in
                listener.close(promise: nil)
                port.pool.close()
            }.nonisolated()
        }.nonisolated()
    }

    /// For a setup command that finds this daemon on the port: the file descriptor of any server's connection.
    func lendDialledConnection(accepting key: AuthenticationKey) -> EventLoopFuture<CInt> {
        self.pool.take(from: nil, accepting: key, timeout: Self.dialTimeout).flatMapThrowing { channel in
            defer { channel.close(promise: nil) }
            guard let descriptor = ListeningSocket.duplicate(channel) else { throw ChannelError.alreadyClosed }
            return descriptor
        }
    }

    var isListening: Bool { if case .listening = self.state { true } else { false } }
    /// Why it does not listen although it should.
    var problem: String? { if case .failed(let reason) = self.state { reason } else { nil } }

    /// Whether the configured address includes that one.
    func listens(at own: IPAddress) -> Bool {
        guard let bound = self.address.address else { return false }
        return bound == own || (bound.isAny && bound.isIPv6 == own.isIPv6)
    }

    func accept(_ keys: [String: AuthenticationKey]) { self.pairKeys.keys.replace(with: keys) }

    package func session(for peer: AuthenticatedPeer) -> SessionDecision {
        self.sessionProvider?.session(for: peer) ?? .refuse(Close(.forbidden, "this worker has no direct links"))
    }

    /// Keeps trying while another program has the port.
    func open() {
        self.isWanted = true
        guard case .closed = self.state else { return }
        self.state = .binding
        self.attempt()
    }

    func close() {
        self.isWanted = false
        guard case .listening(let channel) = self.state else { return }
        self.state = .closed
        channel.close(promise: nil)
        self.pool.close()
    }

    /// Stops accepting. New connections queue in the kernel for the next process.
    func freeze() -> [HandoffListener] {
        defer { self.close() }
        guard case .listening(let channel) = self.state, let descriptor = ListeningSocket.duplicate(channel) else { return [] }
        return [HandoffListener(.worker, descriptor)]
    }

    private func attempt() {
        guard self.isWanted else {
            self.state = .closed
            return
        }
        self.bind().assumeIsolated().whenComplete { result in
            switch result {
            case .success(let channel):
                self.state = .listening(channel)
                guard self.isWanted else { return self.close() }
                self.logger.notice("client is listening", metadata: ["addr": "\(self.address)"])
            case .failure(let error):
                let failure = ListenFailure(error)
                let reason: String = "cannot listen on \(self.address): \(failure.reason); \(failure.hint)"
                if reason != self.problem {
                    self.logger.warning("client.listen is not listening", metadata: ["reason": "\(reason)"])
                }
                self.state = .failed(reason)
                self.environment.eventLoop.assumeIsolated().scheduleTask(in: Self.retryInterval) { self.attempt() }
            }
            self.onChange()
        }
    }

    private func bind() -> EventLoopFuture<any Channel> {
        let eventLoop: any EventLoop = self.environment.eventLoop
        let host: String = ListenCheck.host(of: self.address)
        do {
            var rng = SystemRandomNumberGenerator()
            let certificate: ServerCertificate = try .ephemeral(name: Self.party.name)
            let credentials = LinkCredentials(
                tls: try .acceptor(certificate, trust: nil, provider: self.provider), certificate: certificate.fingerprint,
                authenticator: Authenticator(tokens: try TokenRing([], for: .directLink, using: &rng)))
            let server = LinkServer(
                party: Self.party, credentials: credentials, gate: HandshakeGate(limit: 256),
                loops: [eventLoop], providers: [NIOLoopBound(self, eventLoop: eventLoop)],
                observer: HandshakeLog(logger: self.logger),
                metrics: TransportMetrics(), keys: self.pairKeys)
            self.server = server
            let socket: InheritedSockets.Entry? = self.inherited?.take(
                .worker, at: try? SocketAddress(ipAddress: host, port: self.address.port))
            return server.bind(
                host: host, port: self.address.port, inherited: socket?.descriptor,
                pool: NIOLoopBound(self.pool, eventLoop: eventLoop))
        } catch {
            return eventLoop.makeFailedFuture(error)
        }
    }
}
