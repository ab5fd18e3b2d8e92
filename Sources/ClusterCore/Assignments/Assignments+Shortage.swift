import ClusterAPI
import Support
import TunnelWire

/// When no port is free.
extension Assignments {
    /// Whether a port is on its way to a request that there is none for: one that is being taken back already, or the one whose
    /// client has been away for longest, which is taken back now.
    /// - Parameter isAtLimit: the client has as many as it may have: only one of its own makes room.
    func takesBack(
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
        // Of a client that has just come back, a request may be here before the registration that says what else it uses.
        guard context.registered[GrantHolder(client: request.client, exposure: request.exposure)] != nil else { return nil }
        // What it does not register beside that, it has given up; others may be on their way.
        let grace = isAtLimit ? self.configuration.sweep : self.configuration.grace
        let unused = (self.leading?.unusedSince ?? [:]).filter { port, since in
            guard let grant = grants[port], now - since >= grace else { return false }
            return work.isUntouched(port) && !work.used.contains(port) && !context.isRegistered(grant)
        }
        return unused.min { ($0.value, $0.key) < ($1.value, $1.key) }?.key
    }

    /// Whoever may listen on a port: it is free when all of them have left it.
    func listeners(_ context: AssignmentsContext) -> Set<ServerName> {
        // One that is back has to be asked again.
        let gone = (self.leading?.gone ?? []).subtracting(context.reachable ?? [])
        return Set(context.servers.keys).subtracting(gone).union(self.state.voters.voters.map(\.name)).union(self.state.retired)
    }
}

extension PortRequest {
    func allows(_ port: UInt16) -> Bool { self.allowed.isEmpty || self.allowed.contains { $0.contains(port) } }
}
