import Addresses
import Daemon
import Logging
import NIOCore
import Settings
import TunnelSession
import TunnelTransport
import TunnelWire

/// The client's forwards: listeners whose connections or flows become streams to a service. Bound to its event loop.
final class ForwardListeners {
    /// A TCP and a UDP forward may have the same address.
    struct Key: Hashable, CustomStringConvertible {
        let address: HostPort
        let isUDP: Bool

        /// `127.0.0.1:53` or `127.0.0.1:53/udp`. Part of the handoff format.
        var description: String { self.isUDP ? "\(self.address)/udp" : "\(self.address)" }
    }

    struct Entry {
        let listen: Key
        let service: String
        fileprivate(set) var problem: String?
        fileprivate var listener: LocalListener?
    }

    private let environment: TransportEnvironment
    private let logger: Logger
    private let refusals: RefusalLog
    private let client: String
    private let opener: StreamOpener
    private var table: [Key: Entry] = [:]
    private var isClosed = false
    /// Counts the calls of `apply`, so that only the latest is repeated.
    private var applied = 0
    private var retry: Scheduled<Void>?
    /// Listening sockets of the previous process.
    private let inherited: InheritedSockets?

    private static let retryInterval = TimeAmount.seconds(2)

    /// - Parameter opener: finds the session for a new stream.
    init(
        client: String, environment: TransportEnvironment, logger: Logger, opener: StreamOpener, inherited: InheritedSockets?
    ) {
        self.inherited = inherited
        self.client = client
        self.environment = environment
        self.logger = logger
        self.refusals = RefusalLog(logger: logger)
        self.opener = opener
    }

    /// Sorted by address.
    var entries: [Entry] {
        self.table.keys.sorted { $0.description < $1.description }.compactMap { self.table[$0] }
    }

    // MARK: Listening

    /// Makes the listeners match `forwards`. Completes with one line per failure; those are tried again until they listen.
    func apply(_ forwards: [ForwardSettings]) -> EventLoopFuture<[String]> {
        let wanted = Dictionary(
            forwards.flatMap { forward in
                forward.listen.map { (Key(address: $0, isUDP: forward.portProtocol == .udp), forward.service) }
            }, uniquingKeysWith: { first, _ in first })
        for entry in self.entries where wanted[entry.listen] != entry.service {
            entry.listener?.close()
            self.table[entry.listen] = nil
        }
        let loop = self.environment.eventLoop
        self.retry?.cancel()
        self.applied += 1
        let missing = wanted.keys.sorted { $0.description < $1.description }.filter { self.table[$0]?.listener == nil }
        let attempts = missing.map { self.bind($0, service: wanted[$0] ?? "") }
        return EventLoopFuture.whenAllSucceed(attempts, on: loop).assumeIsolated().map { [applied] results in
            let problems = results.compactMap { $0 }
            if !problems.isEmpty, applied == self.applied, !self.isClosed {
                self.retry = loop.assumeIsolated().scheduleTask(in: Self.retryInterval) { _ = self.apply(forwards) }
            }
            return problems
        }.nonisolated()
    }

    /// Stops listening permanently.
    func close() {
        self.isClosed = true
        self.retry?.cancel()
        for entry in self.entries {
            entry.listener?.close()
        }
        self.table = [:]
    }

    /// Stops accepting. New connections queue in the kernel for the next process.
    func freeze() -> [HandoffListener] {
        let listeners = self.entries.compactMap { entry in
            entry.listener?.duplicate().map { HandoffListener(.forward("\(entry.listen)"), $0) }
        }
        self.close()
        return listeners
    }

    private func bind(_ key: Key, service: String) -> EventLoopFuture<String?> {
        let loop = self.environment.eventLoop
        self.table[key] = self.table[key] ?? Entry(listen: key, service: service)
        let done = loop.makePromise(of: String?.self)
        let lookup = NameResolver.ofTargets.resolve(host: key.address.host.description, port: key.address.port, on: loop)
        lookup.assumeIsolated().whenComplete {
            // A reload may have changed the forward during the lookup.
            guard !self.isClosed, self.table[key]?.service == service else { return done.succeed(nil) }
            guard let resolved = try? $0.get().first else {
                return done.succeed(self.failed(key, "the name cannot be resolved", "correct it"))
            }
            self.listen(on: resolved, key, service: service, done)
        }
        return done.futureResult
    }

    private func listen(on resolved: SocketAddress, _ key: Key, service: String, _ done: EventLoopPromise<String?>) {
        let inherited = self.inherited?.take(.forward("\(key)"))?.descriptor
        LocalListener.bind(resolved, isUDP: key.isUDP, inherited: inherited, environment: self.environment) {
            [weak self] end, source in
            guard let self else { return end.abandon() }
            self.accepted(end, Open(destination: .service(service), source: source))
        } completion: { result in
            switch result {
            case .success(let listener):
                guard !self.isClosed, self.table[key]?.service == service else {
                    listener.close()
                    return done.succeed(nil)
                }
                self.table[key]?.listener = listener
                self.table[key]?.problem = nil
                self.logger.info("forward is listening", metadata: ["listen": "\(key)", "service": "\(service)"])
                done.succeed(nil)
            case .failure(let error):
                let failure = ListenFailure(error)
                done.succeed(self.failed(key, failure.reason, failure.hint))
            }
        }
    }

    private func failed(_ key: Key, _ reason: String, _ hint: String) -> String {
        self.table[key]?.problem = "cannot listen: \(reason); \(hint)"
        return "client.forwards: cannot listen on \(key): \(reason); \(hint)"
    }

    // MARK: Connections

    /// Opens a stream for a connection or flow that was forwarded, intercepted or inherited.
    func accepted(_ end: any LocalEnd, _ open: Open, preferring path: PathID? = nil) {
        self.opener.open(open, for: end, preferring: path) { refusal in
            self.refusals.note(refusal, destination: open.destination, source: open.source, client: self.client)
        }
    }
}
