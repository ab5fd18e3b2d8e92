import Addresses
import Daemon
import NIOCore
import Settings
import Support
import TunnelTransport
import TunnelWire

/// Connects to the target of one CONNECT request: the driver of `AddressRouter`. Bound to the event loop.
///
/// A client is reached through a socket pair whose far end is opened on the client's own event loop. The caller therefore always
/// gets a plain local connection, and can answer its request before the first byte is forwarded.
final class EgressDial {
    struct Connected {
        let socket: StreamSocket
        /// For display: `10.244.1.5:443 through client w1, relayed by c2`.
        let path: String
    }

    /// How long a request waits for an offline node: long enough for its client to reconnect.
    private static let holdTime = Duration.seconds(2)
    /// How long a request waits for a new process to load its Kubernetes view.
    private static let loadTime = Duration.seconds(10)
    private static let timeout = TimeAmount.seconds(15)
    private static let addressesToTry = 4

    private let target: HostPort
    private let source: String
    private let rules: Live<ServerRules>
    private let table: ClusterMap
    private let sessions: PerLoop<SessionTable>
    private let environment: TransportEnvironment
    private let holdUntil: Instant
    private var completion: ((Result<Connected, ConnectError>) -> Void)?
    private var deadline: Scheduled<Void>?
    private var remaining: ArraySlice<AddressRouter.Route> = []

    /// - Parameter completion: called once, possibly before `start` returns.
    init(
        to target: HostPort, source: String, rules: Live<ServerRules>, table: ClusterMap, sessions: PerLoop<SessionTable>,
        environment: TransportEnvironment, completion: @escaping (Result<Connected, ConnectError>) -> Void
    ) {
        self.target = target
        self.source = source
        self.rules = rules
        self.table = table
        self.sessions = sessions
        self.environment = environment
        self.holdUntil = environment.now + (table.isLoading ? Self.loadTime : Self.holdTime)
        self.completion = completion
    }

    func start() {
        self.deadline = self.environment.eventLoop.assumeIsolated().scheduleTask(in: Self.timeout) {
            self.finish(.failure(ConnectError(504, "\(self.target): no answer within 15 s")))
        }
        self.route()
    }

    private func route() {
        let version = self.table.signal.version
        switch self.table.routes(to: self.target, direct: self.rules.current.direct) {
        case .success(let routes):
            self.remaining = routes[...]
            self.tryNext()
        case .failure(.unavailable) where self.environment.now < self.holdUntil:
            let timeout = self.holdUntil - self.environment.now
            self.table.signal.wait(since: version, timeout: timeout, on: self.environment.eventLoop) { self.route() }
        case .failure(let failure): self.finish(.failure(ConnectError(failure)))
        }
    }

    /// Whoever may create a Service chooses the name, so its addresses get no route that they would not get by themselves.
    private func resolve(_ name: HostPort) {
        let lookup = NameResolver.ofTargets.addresses(host: "\(name.host)", port: name.port, on: self.environment.eventLoop)
        lookup.assumeIsolated().whenComplete { result in
            let targets = ((try? result.get()) ?? []).compactMap { HostPort($0.shortText) }.prefix(Self.addressesToTry)
            let routes = targets.map { self.table.routes(to: $0, direct: self.rules.current.direct) }
            self.remaining = routes.flatMap { (try? $0.get()) ?? [] }[...]
            guard self.remaining.isEmpty else { return self.tryNext() }
            guard case .failure(let failure)? = routes.first else {
                return self.finish(.failure(ConnectError(502, "\(ConnectError.serverAsDialer) cannot resolve \(name.host)")))
            }
            self.finish(.failure(ConnectError(failure)))
        }
    }

    private func tryNext() {
        switch self.remaining.popFirst() {
        case .dial(let target)?:
            let address = DialTarget(host: target.host.description, port: target.port)
            self.environment.dial(address, timeout: self.rules.current.dialTimeout) { result in
                self.attempted(result.map { Connected(socket: $0, path: "\(target) directly") }, by: ConnectError.serverAsDialer)
            }
        case .client(let client, let target)?: self.openStream(to: target, of: client)
        case .resolve(let name)?: self.resolve(name)
        case nil: break
        }
    }

    private func attempted(_ result: Result<Connected, Refusal>, by dialler: String) {
        switch result {
        case .success(let connected): self.finish(.success(connected))
        case .failure where !self.remaining.isEmpty && self.completion != nil: self.tryNext()
        case .failure(let refusal): self.finish(.failure(ConnectError(refusal.code.httpStatus, "\(dialler): \(refusal.reason)")))
        }
    }

    private func finish(_ result: Result<Connected, ConnectError>) {
        self.deadline?.cancel()
        self.deadline = nil
        guard let completion = self.completion else {
            (try? result.get())?.socket.abandon()
            return
        }
        self.completion = nil
        completion(result)
    }

    private func openStream(to target: HostPort, of client: String) {
        let loop = self.environment.eventLoop
        let near = NearEnd { result in
            let connected = result.map { socket, relay in
                Connected(socket: socket, path: "\(target) through client \(client)\(relay.map { ", relayed by \($0)" } ?? "")")
            }
            self.attempted(connected, by: "client \(client)")
        }
        let end = NIOLoopBound(near, eventLoop: loop)
        let environment = NIOLoopBound(self.environment, eventLoop: loop)
        let destination = Destination.address(host: "\(target.host)", port: UInt16(target.port))
        let source = self.source
        self.sessions.home(of: client).run { home in
            StreamPair.make(near: home.environment, far: environment) { result in
                guard case .success(let socket) = result else { return }
                home.route(to: client).open(destination, for: socket, source: source) { refusal in
                    end.run { $0.set(stream: .failure(refusal)) }
                } onOpened: { relay in
                    end.run { $0.set(stream: .success(relay)) }
                }
            } onFar: { result in
                end.value.set(socket: result)
            }
        }
    }

    /// Waits for this loop's end of the pair and for the client's answer, which arrive in either order.
    private final class NearEnd {
        private var socket: StreamSocket?
        private var stream: Result<ServerName?, Refusal>?
        private var completion: ((Result<(StreamSocket, ServerName?), Refusal>) -> Void)?

        init(completion: @escaping (Result<(StreamSocket, ServerName?), Refusal>) -> Void) { self.completion = completion }

        func set(socket: Result<StreamSocket, Refusal>) {
            switch socket {
            case .success(let socket): self.socket = socket
            case .failure(let refusal): self.stream = .failure(refusal)
            }
            self.settle()
        }

        func set(stream: Result<ServerName?, Refusal>) {
            self.stream = self.stream ?? stream
            self.settle()
        }

        private func settle() {
            let completion = self.completion
            switch (self.stream, self.socket) {
            case (.failure(let refusal)?, let socket):
                self.completion = nil
                socket?.abandon()
                completion?(.failure(refusal))
            case (.success(let relay)?, let socket?):
                self.completion = nil
                completion?(.success((socket, relay)))
            default: break
            }
        }
    }
}

extension RefusalCode {
    fileprivate var httpStatus: Int {
        switch self {
        case .forbidden, .unknownDestination: 403
        case .connectionRefused, .unreachable, .other: 502
        case .busy, .draining, .unhealthy, .notHere: 503
        case .timedOut: 504
        }
    }
}

extension ConnectError {
    fileprivate init(_ failure: AddressRouter.Failure) {
        switch failure {
        case .unavailable(let reason): self.init(503, reason)
        case .ambiguous(let reason): self.init(409, reason)
        case .forbidden(let reason): self.init(403, reason)
        }
    }
}
