import Addresses
import TunnelWire

/// How a dialled worker learns of its servers.
extension ServerLinks {
    func dialled(by server: ServerName) {
        let entry: HostPort = self.placeholder(of: server)
        if !self.directory.configured.contains(entry) {
            self.directory.replaceConfigured(self.directory.configured.suffix(ServerDirectory.maximumServers - 1) + [entry])
            self.entriesChanged()
        }
        // Only after a dial that found no spare. One that the server has refused is followed by a new spare at once.
        guard self.absent.remove(entry) != nil else { return }
        self.plan.endBackoff(of: entry, now: self.now)
        self.runPlan()
    }

    /// Replaces the announced addresses, which may be another machine's in this worker's network.
    func dialledAnnouncement(_ peers: Peers) -> ServerAnnouncement {
        let announcement = ServerAnnouncement(
            version: peers.version,
            servers: peers.servers.filter { !$0.name.isEmpty }.map {
                .init(name: $0.name, addresses: [self.placeholder(of: $0.name)])
            })
        if peers.isComplete { self.directory.replaceConfigured(announcement.addresses) }
        return announcement
    }

    private func placeholder(of server: ServerName) -> HostPort {
        DialledWorkerConnector.address(of: server, port: self.settings.listen.port)
    }
}
