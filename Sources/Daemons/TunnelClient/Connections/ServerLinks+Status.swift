import AdminModel
import TunnelSession
import TunnelTransport

/// Status reporting.
extension ServerLinks {
    /// Every link that is up or was tried, those that are up first.
    var states: [LinkState] {
        let servers: [String] = self.linkedServers
        let linked = self.connections.filter {
            $0.session != nil || !self.directory.isRedundant($0.endpoint.entry, linked: servers)
        }.map { self.state(of: $0) }
        let failed = self.failures.keys.filter {
            self.table[$0] == nil && $0.server == nil && !self.directory.isRedundant($0.entry, linked: servers)
        }
        .sorted { $0.description < $1.description }
        .compactMap { endpoint in
            self.failures[endpoint].map {
                LinkState(address: endpoint.description, state: .down, since: $0.since, reason: $0.reason)
            }
        }
        let all = linked + failed
        return all.filter { $0.state != .down } + all.filter { $0.state == .down }
    }

    var sessions: [SessionSnapshot] { self.connections.compactMap { $0.session?.snapshot() } }

    /// The names of the connected servers.
    var linkedServers: [String] { self.connections.filter(\.isUp).compactMap(\.peer?.name).sorted() }

    /// The services that the connected servers offer.
    var offeredServices: [String] { Set(self.connections.filter(\.isUp).compactMap(\.services).flatMap(\.keys)).sorted() }

    /// Why this client is a backup; nil if it has no link, or holds its name on some server.
    var backupReason: String? {
        let reasons = self.connections.filter(\.isUp).map(\.backupReason)
        return reasons.contains(nil) ? nil : reasons.first ?? nil
    }

    /// Why no link is up; nil when one is.
    var problem: String? {
        guard !self.connections.contains(where: \.isUp) else { return nil }
        return self.states.compactMap(\.reason).first
            ?? (self.settings.isDialled ? "no controller has dialled \(self.settings.listen) yet" : "not connected yet")
    }

    /// Records each link's state, for metrics and for the time at which it was entered.
    func noteStates() {
        var counts: [LinkStatus.State: Int] = [:]
        for connection in self.connections {
            let state = self.presentState(of: connection)
            _ = connection.entered(state)
            counts[state, default: 0] += 1
        }
        self.counts.set(counts)
    }

    private func presentState(of connection: ServerConnection) -> LinkStatus.State {
        guard connection.isUp, let path = connection.path, let session = connection.session else { return .down }
        if !session.isResponsive || self.opener.isSuspect(path) { return .suspect }
        return self.opener.isActive(path) && !session.isPeerDraining ? .active : .standby
    }

    private func state(of connection: ServerConnection) -> LinkState {
        let present = self.presentState(of: connection)
        // While a dial is under way, the failure of the one before says more. A new session clears it.
        var state = LinkState(
            server: connection.peer?.name, address: connection.currentEndpoint.description, state: present,
            since: connection.entered(present), reason: self.failures[connection.endpoint]?.reason ?? connection.downReason)
        guard present != .down, let session = connection.session?.snapshot() else { return state }
        state.roundTrip = session.roundTrip
        if present == .suspect {
            state.reason = session.isSuspect ? "two heartbeats went unanswered" : "stream opens went unanswered"
        } else {
            state.reason =
                session.isPeerDraining ? "the server is draining" : connection.backupReason ?? connection.forwarding?.description
        }
        return state
    }

    /// Why connections to a service would not be served; nil when they would be.
    func problem(with service: String) -> String? {
        let up = self.connections.filter(\.isUp)
        guard !up.isEmpty else { return "no link to a server" }
        let open = up.filter { connection in
            guard let session = connection.session else { return false }
            return !session.isPeerDraining
        }
        guard !open.isEmpty else { return up.count == 1 ? "the server is draining" : "the servers are draining" }
        let health = open.compactMap { $0.services?[service] }
        if health.contains(true) { return nil }
        if health.isEmpty { return "the server does not offer this service to this client" }
        return "the server reports that the service is down"
    }
}
