import Identity
import Support
import TunnelWire

/// What `StreamRouter` decides by. Each is asked only when it matters, because the real answers take a lock.
protocol RoutingFacts {
    func access(to service: String, for client: String) -> AccessDecision
    func access(to service: String, relayed open: Open) -> AccessDecision
    func health(of service: String) -> StreamRouter.ServiceHealth
    /// The other servers that can be asked and say that the service is healthy there, or that it is not.
    func peers(offering service: String, healthy: Bool) -> [ServerName]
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
        /// No target is known to be healthy anywhere, so the checks may be wrong: dial here, then ask these servers.
        case tryUnhealthy(service: String, thenPeers: [ServerName])
        /// Pass it on to this client's session here.
        case relayToClient(String)
        /// The stream carries a client's link, forwarded by a peer. Start the link's handshake.
        case acceptLink
        /// Ask again when this process has learned more.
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
        case (.peer, _) where !open.isRelayed: return .refuse(Refusal(.forbidden, "a server may open relayed streams only"))
        case (.peer, .service(let service)):
            if case .refused(let reason) = facts.access(to: service, relayed: open) {
                return .refuse(Refusal(.forbidden, reason))
            }
            // A stream is relayed once and never again, so it cannot go round in circles.
            return self.route(to: service, mayRelay: false, facts)
        case (.peer, .exposure(let client, _)): return .relayToClient(client)
        case (.peer, .link): return .acceptLink
        // A server never dials an address for another one.
        case (.peer, .address):
            return open.client.map { .relayToClient($0) }
                ?? .refuse(Refusal(.notHere, "a relayed stream to an address must name its client"))
        }
    }

    private static func route(to service: String, mayRelay: Bool, _ facts: some RoutingFacts) -> Decision {
        let health = facts.health(of: service)
        if health == .healthy { return .dial(service: service) }
        let healthy = facts.peers(offering: service, healthy: true)
        if mayRelay, !healthy.isEmpty { return .relayToPeers(healthy) }
        if mayRelay, facts.isLearning { return .wait }
        let unhealthy = mayRelay ? facts.peers(offering: service, healthy: false) : []
        guard case .unhealthy(let reason) = health else {
            let refusal = Refusal(.unknownDestination, "this server offers no service \(service)")
            return unhealthy.isEmpty ? .refuse(refusal) : .relayToPeers(unhealthy)
        }
        // The server that passed it on has a better choice.
        guard healthy.isEmpty else {
            return .refuse(Refusal(.unhealthy, "no target of service \(service) is healthy: \(reason)"))
        }
        return .tryUnhealthy(service: service, thenPeers: unhealthy)
    }

    // MARK: On the client's event loop

    /// A client's session on this server.
    enum ClientState: Equatable {
        case responsive
        /// The client is on its way back to a process that has just taken over.
        case awaited(until: Instant)
        /// The session has no link, or its link is silent.
        case unreachable
        case absent
        /// The client may not be given this stream, for the stated reason.
        case prohibited(String)
    }

    enum Hop: Hashable {
        case localSession
        case peer(ServerName)
    }

    enum Delivery: Equatable {
        case deliver(Hop)
        /// Decide again when something has changed, or at that time.
        case wait(until: Instant)
        case refuse(Refusal)
    }

    /// For a stream that another server has relayed, and that is never relayed again.
    static func delivery(to client: String, in state: ClientState) -> Delivery {
        switch state {
        case .responsive: .deliver(.localSession)
        case .awaited(let deadline): .wait(until: deadline)
        case .unreachable, .absent: .refuse(Refusal(.notHere, "client \(client) is not linked to this server"))
        case .prohibited(let reason): .refuse(Refusal(.forbidden, reason))
        }
    }

    /// For a pod stream, which may take any path to the Node's client.
    /// - Parameters:
    ///   - holders: the other servers that hold the client.
    ///   - deadline: until when to wait for a path to come back; nil if that time has passed.
    static func delivery(
        toNode client: String, in state: ClientState, holders: [(server: ServerName, isResponsive: Bool)], deadline: Instant?
    ) -> Delivery {
        if state == .responsive { return .deliver(.localSession) }
        if let holder = holders.first(where: \.isResponsive) { return .deliver(.peer(holder.server)) }
        if let deadline, state != .absent || !holders.isEmpty { return .wait(until: deadline) }
        return .refuse(Refusal(.unreachable, "Node \(client) is offline: its gotunnel-client has no link to any server"))
    }
}
