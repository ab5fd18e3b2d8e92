import Logging
import Settings
import TunnelTransport
import TunnelWire

/// What a client and servers with the routing capability tell each other.
extension ServerLinks {
    /// On each new link, because either end may be a new process by then, and after a reload.
    func sendClaims(to connection: ServerConnection) {
        if connection.supportsRouting { connection.session?.send(.routes(self.settings.routeClaims)) }
    }

    /// All that the servers say together: one whose apiserver is down knows less than the others.
    func nodeInfoChanged() {
        guard self.settings.kubernetes != nil, !self.isStopped else { return }
        let infos = self.table.values.compactMap(\.nodeInfo)
        let apiserver = Set(infos.flatMap(\.apiserver).compactMap { HostPort($0) }).sorted { $0.description < $1.description }
        let podCIDRs = Set(infos.flatMap(\.podCIDRs).compactMap { CIDR($0) })
        self.delegate?.nodeChanged(infos.isEmpty ? nil : (apiserver, Array(podCIDRs)), links: self.directory.addresses)
    }

    func endSessionsOfDeadServers() {
        guard self.table.values.contains(where: \.isSilent) else { return }
        let connections = self.connections.filter { $0.session != nil }
        let dead = FailFast.deadServers(
            among: connections.map {
                FailFast.Link(server: $0.peer?.name ?? "", isSilent: $0.isSilent, reportsDead: $0.isUp ? $0.reportedDead : nil)
            })
        for connection in connections where dead.contains(connection.peer?.name ?? "") {
            guard let session = connection.session else { continue }
            self.logger.notice(
                "the other servers report this server dead, and its link is silent",
                metadata: ["server": "\(connection.peer?.name ?? "")"])
            session.end(.peerGone)
            // It may only be cut off, and would keep its ends of the streams.
            self.announceEnd(of: connection)
        }
    }
}
