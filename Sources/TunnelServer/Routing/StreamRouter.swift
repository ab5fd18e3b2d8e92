import Identity
import TunnelWire

/// What `StreamRouter` decides by. Each is asked only when it matters, because the real answers take a lock.
protocol RoutingFacts {
    func access(to service: String, for client: String) -> AccessDecision
    func health(of service: String) -> StreamRouter.ServiceHealth
    /// The other servers that have a healthy target for the service and can be asked.
    func peers(offering service: String) -> [ServerName]
    /// This process has just taken over, and may not have heard yet what the other servers offer.
    var isLearning: Bool { get }
}

/// Decides what a server does with a stream that a client or another server asks it for. Pure.
enum StreamRouter {
    enum Origin: Equatable {
        case client(String)
        case peer
    }

    enum ServiceHealth: Equatable {
        case healthy
        case unhealthy(reason: String)
        case notOffered
    }

    enum Decision: Equatable {
        /// Dial a target of the service here.
        case dial(service: String)
        /// Pass it on to the first of these servers that takes it.
        case relayToPeers([ServerName])
        /// Pass it on to this client's session here.
        case relayToClient(String)
        /// Ask again in a moment.
        case wait
        case refuse(Refusal)
    }

    static func route(_ open: Open, from origin: Origin, _ facts: some RoutingFacts) -> Decision {
        switch (origin, open.destination) {
        case (.client(let client), .service(let service)) where !open.isRelayed:
            if case .refused(let reason) = facts.access(to: service, for: client) { return .refuse(Refusal(.forbidden, reason)) }
            return self.route(to: service, mayRelay: true, facts)
        // Exposures and addresses travel only towards clients.
        case (.client, _): return .refuse(Refusal(.forbidden, "a client may open services only"))
        case (.peer, _) where !open.isRelayed: return .refuse(Refusal(.forbidden, "a server may only pass streams on"))
        // A stream is relayed once and never again, so it cannot go round in circles.
        case (.peer, .service(let service)): return self.route(to: service, mayRelay: false, facts)
        case (.peer, .exposure(let client, _)): return .relayToClient(client)
        // A server never dials an address for another one.
        case (.peer, .address):
            return open.client.map { .relayToClient($0) }
                ?? .refuse(Refusal(.notHere, "a relayed address has to name its client"))
        }
    }

    private static func route(to service: String, mayRelay: Bool, _ facts: some RoutingFacts) -> Decision {
        let refusal: Refusal
        switch facts.health(of: service) {
        case .healthy: return .dial(service: service)
        case .unhealthy(let reason): refusal = Refusal(.unhealthy, "no target of service \(service) is healthy: \(reason)")
        case .notOffered: refusal = Refusal(.unknownDestination, "this server offers no service \(service)")
        }
        guard mayRelay else { return .refuse(refusal) }
        let peers = facts.peers(offering: service)
        if !peers.isEmpty { return .relayToPeers(peers) }
        return facts.isLearning ? .wait : .refuse(refusal)
    }

    // MARK: On the client's event loop

    /// The session that a relayed stream is for.
    enum ClientState: Equatable {
        case responsive
        /// The client is on its way back to a process that has just taken over.
        case awaited
        /// There is no session, or it has no link, or that is silent.
        case unreachable
        /// It may not have this stream, and why.
        case prohibited(String)
    }

    enum Delivery: Equatable {
        case deliver
        case wait
        case refuse(Refusal)
    }

    static func delivery(to client: String, in state: ClientState) -> Delivery {
        switch state {
        case .responsive: .deliver
        case .awaited: .wait
        case .unreachable: .refuse(Refusal(.notHere, "client \(client) is not linked with this server"))
        case .prohibited(let reason): .refuse(Refusal(.forbidden, reason))
        }
    }
}
