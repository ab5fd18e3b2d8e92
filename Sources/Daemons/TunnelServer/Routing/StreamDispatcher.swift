import Daemon
import Identity
import NIOCore
import Support
import TunnelTransport
import TunnelWire

/// Serves the streams that clients and other servers ask for on one event loop: the driver of `StreamRouter`. Bound to the loop.
final class StreamDispatcher {
    /// A stream that was asked for and is not answered yet.
    private final class Request {
        let id: StreamID
        let driver: SessionDriver
        let open: Open
        let origin: StreamRouter.Origin
        /// The client or server that asked, for the log.
        let asker: String
        let dispatcher: StreamDispatcher
        /// The servers to ask when no target here can be dialled.
        var fallback: [ServerName] = []

        init(
            _ id: StreamID, _ driver: SessionDriver, _ open: Open, _ origin: StreamRouter.Origin, _ asker: String,
            _ dispatcher: StreamDispatcher
        ) {
            (self.id, self.driver, self.open) = (id, driver, open)
            (self.origin, self.asker, self.dispatcher) = (origin, asker, dispatcher)
        }
    }

    private static let retryInterval = TimeAmount.milliseconds(10)

    /// Takes the links that peers forward. It is made after the event loops.
    weak var links: LinkServer?
    private let source: AccessSource
    private let services: ServiceRegistry
    private let directory: ClusterDirectory
    private let sessions: PerLoop<SessionTable>
    private let peers: PeerPool
    private let refusals: RefusalLog
    private let environment: TransportEnvironment
    private let learningUntil: Instant
    private let pods: PodDispatcher.Dependencies

    /// - Parameter isAfterHandoff: the process has taken over open sessions and has yet to learn what the other servers offer.
    init(
        access: AccessSource, services: ServiceRegistry, directory: ClusterDirectory, sessions: PerLoop<SessionTable>,
        peers: PeerPool, pods: PodTable?, refusals: RefusalLog, environment: TransportEnvironment, isAfterHandoff: Bool
    ) {
        self.source = access
        self.services = services
        self.directory = directory
        self.sessions = sessions
        self.peers = peers
        self.refusals = refusals
        self.environment = environment
        self.pods = PodDispatcher.Dependencies(
            table: pods, rules: access.rules, directory: directory, sessions: sessions, peers: peers, refusals: refusals)
        self.learningUntil = environment.now + (isAfterHandoff ? .seconds(2) : .zero)
    }

    func serve(_ id: StreamID, of driver: SessionDriver, _ open: Open, forClient client: String) {
        if open.isPod { return PodDispatcher(id, of: driver, open, from: .client(client), asker: client, self.pods).dispatch() }
        self.dispatch(Request(id, driver, open, .client(client), client, self))
    }

    func serve(_ id: StreamID, of driver: SessionDriver, _ open: Open, forPeer server: ServerName) {
        // One that names a client has been routed already.
        if open.isPod, open.client == nil {
            return PodDispatcher(id, of: driver, open, from: .peer, asker: server, self.pods).dispatch()
        }
        self.dispatch(Request(id, driver, open, .peer, server, self))
    }

    private func dispatch(_ request: Request) {
        guard request.driver.isWanted(request.id) else { return }
        switch StreamRouter.route(request.open, from: request.origin, self) {
        case .dial(let service): self.dial(self.services.targets(for: service)[...], of: service, request)
        case .tryUnhealthy(let service, let peers):
            request.fallback = peers
            self.dial(self.services.targets(for: service)[...], of: service, request)
        case .relayToPeers(let servers): self.relay(request, to: servers[...])
        case .relayToClient(let client): self.relay(request, toClient: client)
        case .acceptLink: self.acceptLink(request)
        case .wait: self.retry(request)
        case .refuse(let refusal): self.refuse(request, refusal)
        }
    }

    private func acceptLink(_ request: Request) {
        guard let links = self.links else { return self.refuse(request, Refusal(.draining, "this server accepts no links")) }
        links.accept(forwarded: request.id, of: request.driver, source: request.open.source)
    }

    private func retry(_ request: Request) {
        self.environment.eventLoop.assumeIsolated().scheduleTask(in: Self.retryInterval) { self.dispatch(request) }
    }

    private func refuse(_ request: Request, _ refusal: Refusal) {
        // The server that asked looks elsewhere then; that is routine.
        if refusal.code != .notHere { self.refusals.note(refusal, of: request.open, client: request.asker) }
        request.driver.refuse(request.id, refusal)
    }

    /// Whether to make another attempt: the requester may have cancelled, or be opening streams faster than targets answer.
    private func mayAttempt(_ request: Request) -> Bool {
        guard request.driver.isWanted(request.id) else { return false }
        if request.driver.mayDial { return true }
        self.refuse(request, Refusal(.busy, "too many connection attempts to targets are in progress"))
        return false
    }

    /// Tries one target after the other, each within the dial timeout.
    private func dial(
        _ targets: ArraySlice<ServiceState.Target>, of service: String, _ request: Request, after failure: Refusal? = nil
    ) {
        let removed = { Refusal(.unknownDestination, "this server no longer offers service \(service)") }
        guard let target = targets.first else {
            return self.relay(request, to: request.fallback[...], after: failure ?? removed())
        }
        if let refusal = target.portProtocol.refusal(of: request.open) { return self.refuse(request, refusal) }
        guard self.mayAttempt(request) else { return }
        let (services, rules) = (self.services, self.source.rules.current)
        guard let lease = services.connections.lease(target.address, for: request.asker, limit: rules.streamsPerTarget) else {
            let reason =
                "\(request.asker) has used up its share of the connections to \(target.address) (server.limits.streams_per_target)"
            return self.dial(targets.dropFirst(), of: service, request, after: Refusal(.busy, reason))
        }
        request.driver.dial(target.dialled.forStream(request.open), timeout: rules.dialTimeout, for: request.id) { result in
            switch result {
            case .success(let socket) where services.offers(service):
                services.record(.dial(failure: nil), of: target.address, service: service)
                socket.lease = lease
                request.driver.serve(request.id, with: socket)
            // A reload has reset the streams of a service that it removed, but not this one, which was not open yet.
            case .success(let socket):
                socket.abandon()
                self.refuse(request, removed())
            case .failure(let refusal):
                // Running out of file descriptors or ports here says nothing about the target.
                if refusal.code != .busy { services.record(.dial(failure: refusal.reason), of: target.address, service: service) }
                self.dial(targets.dropFirst(), of: service, request, after: refusal)
            }
        }
    }

    private func relay(_ request: Request, to servers: ArraySlice<ServerName>, after failure: Refusal? = nil) {
        guard let server = servers.first else {
            return self.refuse(request, failure ?? Refusal(.unreachable, "no other server is available"))
        }
        guard let peer = self.peers.driver(server) else { return self.relay(request, to: servers.dropFirst(), after: failure) }
        guard self.mayAttempt(request) else { return }
        var relayed = request.open
        (relayed.isRelayed, relayed.client) = (true, request.asker)
        Relay.join(request.id, of: request.driver, to: Relay.FarSession(peer), as: relayed) { [weak self] refusal in
            self?.relay(request, to: servers.dropFirst(), after: refusal)
        }
    }

    private func relay(_ request: Request, toClient client: String) {
        // The client may live on another event loop; what is found there comes back to this one.
        let (bound, destination) = (NIOLoopBound(request, eventLoop: self.environment.eventLoop), request.open.destination)
        self.sessions.home(of: client).run { table in
            // The next process answers.
            if table.isFrozen { return }
            let session = table.session(named: client)
            let delivery = StreamRouter.delivery(to: client, in: session?.state(for: destination) ?? .unreachable)
            let far = session.map { Relay.FarSession($0.driver) }
            bound.run { $0.dispatcher.deliver($0, delivery, to: far) }
        }
    }

    private func deliver(_ request: Request, _ delivery: StreamRouter.Delivery, to far: Relay.FarSession?) {
        switch (delivery, far) {
        case (.refuse(let refusal), _): self.refuse(request, refusal)
        case (.deliver, let far?):
            Relay.join(request.id, of: request.driver, to: far, as: request.open) { refusal in
                // The client is stopping, and a backup may take over: the requester should wait, or look elsewhere.
                self.refuse(request, refusal.code == .draining ? Refusal(.notHere, refusal.reason) : refusal)
            }
        case (.wait, _), (.deliver, nil): self.retry(request)
        }
    }
}

extension StreamDispatcher: RoutingFacts {
    func access(to service: String, for client: String) -> AccessDecision {
        self.source.rules.current.policy.mayUse(service: service, client: client)
    }

    func access(to service: String, relayed open: Open) -> AccessDecision {
        self.source.current.access(to: service, relayed: open)
    }

    func health(of service: String) -> StreamRouter.ServiceHealth { self.services.health(of: service) }

    func peers(offering service: String, healthy: Bool) -> [ServerName] {
        self.directory.servers(offering: service, healthy: healthy).filter { self.peers.driver($0) != nil }
    }

    var isLearning: Bool { self.environment.now < self.learningUntil }
}
