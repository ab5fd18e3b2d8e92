import Daemon
import Identity
import Logging
import NIOCore
import TunnelTransport

#if canImport(Glibc)
import Glibc
#endif

/// The mapped ports that one event loop listens on: those of the clients whose home it is, whether they are linked to this server
/// or to another. Bound to the loop.
final class LoopPorts {
    private enum State {
        case binding
        case bound(StreamListener)
        /// Retried with backoff.
        case failed(String)
    }

    private struct Listening {
        let holder: PortHolder
        /// Whether this server's own rules let it listen there.
        let access: AccessDecision
        var state = State.binding
    }

    private let rules: Live<ServerRules>
    private let directory: ClusterDirectory
    private let inherited: InheritedSockets?
    private let environment: TransportEnvironment
    private let logger: Logger
    /// Whether this loop is a client's home.
    private let isHome: (_ client: String) -> Bool
    /// The exposures of this loop's clients that have a port, or ask for it.
    private var claimants: [UInt16: Set<PortHolder>] = [:]
    private var table: [UInt16: Listening] = [:]
    private var attempts: [UInt16: Int] = [:]
    private var retries: [UInt16: Scheduled<Void>] = [:]
    private var waiting: [UInt16: [() -> Void]] = [:]
    private var isClosed = false
    /// An attempt to bind a holder's port has succeeded or failed.
    var onBindResult: (PortHolder) -> Void = { _ in }
    var onAccept: (PortHolder, StreamSocket, _ source: String) -> Void = { _, socket, _ in socket.abandon() }

    init(
        rules: Live<ServerRules>, directory: ClusterDirectory, inherited: InheritedSockets?, environment: TransportEnvironment,
        logger: Logger, isHome: @escaping (_ client: String) -> Bool
    ) {
        self.rules = rules
        self.directory = directory
        self.inherited = inherited
        self.environment = environment
        self.logger = logger
        self.isHome = isHome
    }

    /// Records that an exposure has this port or asks for it, or no longer does.
    func note(_ port: UInt16, claimedBy holder: PortHolder, _ isClaimed: Bool) {
        if isClaimed { self.claimants[port, default: []].insert(holder) } else { self.claimants[port]?.remove(holder) }
        if self.claimants[port]?.isEmpty == true { self.claimants[port] = nil }
    }

    /// The exposures affected by a change of this port.
    func holders(concernedBy port: UInt16) -> Set<PortHolder> {
        self.claimants[port, default: []].union(self.directory.firmHolder(of: port).map { [$0] } ?? [])
    }

    /// Why binding a port failed; nil if it is bound or not wanted.
    func problem(with port: UInt16) -> String? {
        if case .failed(let reason)? = self.table[port]?.state { reason } else { nil }
    }

    /// The ports that should be bound and are not, with the reason.
    var problems: [UInt16: String] {
        self.table.compactMapValues { if case .failed(let reason) = $0.state { reason } else { nil } }
    }

    func isListening(on port: UInt16) -> Bool {
        if case .bound? = self.table[port]?.state { true } else { false }
    }

    /// Binds, rebinds or closes the port to match its current holder. The future succeeds once a previous holder's listener is
    /// closed.
    @discardableResult
    func review(_ port: UInt16) -> EventLoopFuture<Void> {
        let wanted =
            self.isClosed ? nil : self.directory.wantedHolder(of: port).flatMap { self.isHome($0.client) ? $0 : nil }
        if let wanted, let current = self.table[port], current.holder == wanted, current.access == self.access(port, wanted) {
            return self.environment.eventLoop.makeSucceededVoidFuture()
        }
        let closed = self.close(port)
        if let wanted { self.bind(port, for: wanted) } else { self.attempts[port] = nil }
        return closed
    }

    func reviewAll() {
        for port in Set(self.table.keys).union(self.directory.allPorts).sorted() { self.review(port) }
    }

    /// Calls `body` once a pending bind has succeeded or failed, or at once if there is none.
    func whenSettled(_ port: UInt16, _ body: @escaping () -> Void) {
        guard case .binding? = self.table[port]?.state else { return body() }
        self.waiting[port, default: []].append(body)
    }

    /// Closes all listeners, for a drain or a shutdown.
    func closeAll() {
        self.isClosed = true
        for port in self.table.keys.sorted() {
            _ = self.close(port)
            self.attempts[port] = nil
        }
    }

    func openAll() {
        self.isClosed = false
        self.reviewAll()
    }

    /// Stops accepting and returns the sockets for the next process. New connections wait in their backlogs.
    func freeze() -> [HandoffListener] {
        var listeners: [HandoffListener] = []
        for (port, listening) in self.table.sorted(by: { $0.key < $1.key }) {
            guard case .bound(let listener) = listening.state, let descriptor = listener.duplicate() else { continue }
            listeners.append(HandoffListener(.port(port), descriptor))
        }
        self.closeAll()
        return listeners
    }

    private func close(_ port: UInt16) -> EventLoopFuture<Void> {
        self.retries.removeValue(forKey: port)?.cancel()
        defer { self.settle(port) }
        guard let old = self.table.removeValue(forKey: port), case .bound(let listener) = old.state else {
            return self.environment.eventLoop.makeSucceededVoidFuture()
        }
        return listener.close()
    }

    // MARK: Binding

    /// Checked again here: the server that granted the port may run an earlier version, or have other local programs.
    private func access(_ port: UInt16, _ holder: PortHolder) -> AccessDecision {
        self.rules.current.policy.mayListen(on: port, client: holder.client)
    }

    private func bind(_ port: UInt16, for holder: PortHolder) {
        let access = self.access(port, holder)
        self.table[port] = Listening(holder: holder, access: access)
        if case .refused(let reason) = access {
            if let inherited = self.inherited?.take(.port(port)) { Glibc.close(inherited.descriptor) }
            return self.failed(port, holder, reason)
        }
        let address = self.rules.current.mappedPortAddress
        guard let place = try? SocketAddress(ipAddress: address, port: Int(port)) else {
            return self.failed(port, holder, "\(address) is not a valid listen address")
        }
        let inherited = self.inherited?.take(.port(port))?.descriptor
        StreamListener.bind(place, inherited: inherited, environment: self.environment) { [weak self] socket, source in
            guard let self else { return socket.abandon() }
            self.onAccept(holder, socket, source)
        }.assumeIsolated().whenComplete { result in
            switch result {
            case .success(let listener): self.bound(port, holder, listener)
            case .failure(let error):
                self.failed(port, holder, "the server cannot listen on port \(port): \(ListenFailure(error).reason)")
            }
        }
    }

    private func bound(_ port: UInt16, _ holder: PortHolder, _ listener: StreamListener) {
        // The port may have changed its holder, or lost it, during the bind.
        guard let current = self.table[port], current.holder == holder, case .binding = current.state else {
            _ = listener.close()
            return
        }
        self.table[port]?.state = .bound(listener)
        self.attempts[port] = nil
        self.logger.info("mapped port is listening", metadata: self.metadata(port, holder))
        self.settle(port)
        self.onBindResult(holder)
    }

    private func failed(_ port: UInt16, _ holder: PortHolder, _ reason: String) {
        // An earlier attempt for the same holder may have succeeded meanwhile.
        guard let current = self.table[port], current.holder == holder, case .binding = current.state else { return }
        self.table[port]?.state = .failed(reason)
        let attempt = self.attempts[port] ?? 0
        self.attempts[port] = attempt + 1
        // The first failure is not logged: another event loop may be about to release the port.
        if attempt == 1 {
            self.logger.warning(
                "mapped port cannot be bound", metadata: self.metadata(port, holder).merging(["reason": "\(reason)"]) { $1 })
        }
        let wait = min(Int64(100) << min(attempt, 8), 15_000)
        self.retries[port] = self.environment.eventLoop.assumeIsolated().scheduleTask(in: .milliseconds(wait)) { [weak self] in
            guard let self, case .failed? = self.table[port]?.state else { return }
            self.table[port] = nil
            self.review(port)
        }
        self.settle(port)
        self.onBindResult(holder)
    }

    private func settle(_ port: UInt16) {
        for body in self.waiting.removeValue(forKey: port) ?? [] { body() }
    }

    private func metadata(_ port: UInt16, _ holder: PortHolder) -> Logger.Metadata {
        ["client": "\(holder.client)", "exposure": "\(holder.exposure)", "port": "\(port)"]
    }
}
