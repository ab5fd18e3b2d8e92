import Addresses
import AdminModel

/// What the links depend on.
extension ServerLinks {
    /// Only the linked servers' announcements count, because a server that is long gone may have left one behind.
    func reviewRedundancy() -> RedundancyStatus {
        let up: [ServerConnection] = self.connections.filter(\.isUp)
        let linked = Set<String>(up.compactMap(\.peer?.name))
        var links = RedundancyWatch.Links(wanted: self.settings.links, isWaived: up.contains(where: \.waivesRedundancy))
        links.direct = Set(up.filter { $0.forwarding == nil }.compactMap(\.peer?.name))
        for server in self.directory.learned.filter({ linked.contains($0.announcer) }).flatMap(\.announcement.servers)
        where !server.name.isEmpty {
            let address: HostPort? = self.settings.isDialled ? nil : self.directory.addresses(ofServer: server.name).first
            links.announced.updateValue(address?.description, forKey: server.name)
        }
        if !self.settings.isDialled, let link = up.first(where: { $0.forwarding == nil }), let name = link.peer?.name {
            let dialled: [HostPort?] = [link.currentEndpoint.entry, link.currentEndpoint.address]
            let isAnnounced: Bool = self.directory.addresses(ofServer: name).contains { dialled.contains($0) }
            links.unannounced = isAnnounced ? nil : "\(link.currentEndpoint.entry)"
        }
        return self.redundancy.status(of: links, now: self.now)
    }

    /// The DNS names that this client would look up to dial its present links again.
    var namesInUse: [String] {
        let entries: [HostPort] = self.connections.filter(\.isUp).map(\.currentEndpoint.entry)
        return entries.filter { $0.address == nil && !self.dialer.leavesNameToProxy($0) }.map(\.host.description)
    }
}
