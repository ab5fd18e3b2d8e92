import ClusterAPI
import Support
import TunnelWire

/// When no port is free.
extension Assignments {
    /// Finds a port to reclaim for a request: one that is already being reclaimed, or else the one whose client has been away for
    /// longest. Returns whether the request should wait for it.
    /// - Parameter isAtLimit: the client has reached its limit, so only one of its own ports can make room.
    func reclaim(
        for request: PortRequest, isAtLimit: Bool, _ context: AssignmentsContext, _ now: Instant, _ work: inout Batch
    ) -> Bool {
        // A server that is down keeps its ports until it is back, and that may take days.
        guard context.reachable.map({ self.listeners(context).isSubset(of: $0) }) ?? true else { return false }
        let grants = work.state.grants.filter { port, grant in
            !work.awaited.contains(port)
                && (isAtLimit ? grant.client == request.client : self.mayHave(port, request, context))
        }
        let ending = grants.filter { $0.value.isEnding }.keys.min()
        let unused = ending == nil ? self.longestUnused(of: grants, for: request, isAtLimit, context, now, work) : nil
        guard let port = ending ?? unused else { return false }
        if let grant = grants[port], !grant.isEnding { work.add(.end(port, token: grant.token)) }
        work.awaited.insert(port)
        return true
    }

    private func mayHave(_ port: UInt16, _ request: PortRequest, _ context: AssignmentsContext) -> Bool {
        request.allows(port) && context.claimed[port] == nil && self.configuration.ports.contains { $0.contains(port) }
    }

    private func longestUnused(
        of grants: [UInt16: PortGrant], for request: PortRequest, _ isAtLimit: Bool, _ context: AssignmentsContext,
        _ now: Instant,
        _ work: Batch
    ) -> UInt16? {
        // A returning client's request may arrive before the registration that lists the other ports that it uses.
        guard context.registered[GrantHolder(client: request.client, exposure: request.exposure)] != nil else { return nil }
        // A registered client has given up the ports that it does not list; other clients may still be reconnecting.
        let grace = isAtLimit ? self.configuration.sweep : self.configuration.grace
        let unused = (self.leading?.unusedSince ?? [:]).filter { port, since in
            guard let grant = grants[port], now - since >= grace else { return false }
            return work.isUntouched(port) && !work.used.contains(port) && !context.isRegistered(grant)
        }
        return unused.min { ($0.value, $0.key) < ($1.value, $1.key) }?.key
    }

    /// The servers that may be listening on a port. It is free once all of them have unbound it.
    func listeners(_ context: AssignmentsContext) -> Set<ServerName> {
        // A server that has returned must confirm again.
        let gone = (self.leading?.gone ?? []).subtracting(context.reachable ?? [])
        return Set(context.servers.keys).subtracting(gone).union(self.state.voters.voters.map(\.name)).union(self.state.retired)
    }
}

extension PortRequest {
    func allows(_ port: UInt16) -> Bool { self.allowed.isEmpty || self.allowed.contains { $0.contains(port) } }
}
