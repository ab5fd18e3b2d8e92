import Addresses
import NIOCore
import NodeNetwork
import TunnelTransport

/// Keeps the links out of the node network's device.
extension ServerLinks {
    /// Once one server has dialled, the others that run do so within this time.
    private static let callerGrace: TimeAmount = .seconds(30)

    func exemptLinks(also more: [HostPort] = []) {
        guard let packets = self.packets else { return }
        let endpoints: [Endpoint] = self.plan.endpoints + self.table.keys
        let resolved = Set(endpoints.filter { $0.address != nil }.map(\.entry))
        let servers: [HostPort] = (self.directory.addresses + more).filter { !resolved.contains($0) } + endpoints.map(\.target)
        let proxy: HostPort? = self.dialer.proxy.url?.address
        let hasOtherWay: Bool =
            self.settings.isDialled || self.settings.sourceAddress != nil || self.settings.interface != nil
            || (proxy != nil && proxy?.address == nil)
        func addresses(_ link: HostPort) -> [HostPort] { packets.dialledNames[link] ?? [link] }
        packets.device.set(
            NodeInput.Links(
                servers: Set(servers.flatMap(addresses)), proxies: Set(proxy.map(addresses) ?? []),
                callers: self.settings.isDialled ? packets.callers : [],
                hasOtherWay: hasOtherWay))
    }

    func connection(_ connection: ServerConnection, reached address: IPAddress) {
        guard let packets = self.packets else { return }
        packets.noteLink(to: address)
        if self.settings.isDialled { self.exemptLinks() }
        packets.device.noteLink(to: address)
        // The machine may have moved since the previous process. That shows only once a server has dialled.
        guard !packets.earlierCallers.isEmpty else { return }
        self.environment.eventLoop.assumeIsolated().scheduleTask(in: Self.callerGrace) {
            packets.forgetEarlierCallers()
            self.exemptLinks()
        }
    }

    /// Call it once `packets` is set. After a live upgrade, the sessions may have resumed by then.
    func exemptEarlierLinks(also learned: [HostPort]) {
        for connection in self.connections {
            if let address = connection.remoteAddress { self.connection(connection, reached: address) }
        }
        self.exemptLinks(also: learned)
    }

    /// Looks up the names that a dial resolves by itself: the proxy's, and those of WebSocket fronts. A name keeps its addresses
    /// while DNS fails.
    func resolveDialledNames() {
        guard let packets = self.packets, !self.settings.isDialled else { return }
        let fronts: [HostPort] = self.directory.addresses.filter { !$0.isName && !self.dialer.leavesNameToProxy($0) }
        let names: [HostPort] = (fronts + [self.dialer.proxy.url?.address].compactMap(\.self)).filter { $0.address == nil }
        packets.dialledNames = packets.dialledNames.filter { names.contains($0.key) }
        for name in names {
            NameResolver.ofServers.addresses(host: name.host.description, port: name.port, on: self.environment.eventLoop)
                .assumeIsolated().whenSuccess { addresses in
                    packets.dialledNames[name] = addresses.compactMap { HostPort($0.shortText) }
                    self.exemptLinks()
                }
        }
    }

    /// Whether the device has to give up its route to the address before a link can be dialled there.
    func isInNodeNetwork(_ address: SocketAddress) -> Bool {
        guard let address = address.ipAddress.flatMap({ IPAddress($0) }) else { return false }
        guard let assignment = self.packets?.device.assignment else { return false }
        return assignment.ranges.contains { $0.contains(address) }
    }
}
