import Addresses
import NIOCore
import NodeNetwork
import TunnelTransport

/// Keeps the links out of the node network's device.
extension ServerLinks {
    private static let earlierLinkLimit: Int = 16
    /// Once one server has dialled, the others that run do so within this time.
    private static let callerGrace: TimeAmount = .seconds(30)

    func exemptLinks(also more: [HostPort] = []) {
        guard let device = self.packets?.device else { return }
        let endpoints: [Endpoint] = self.plan.endpoints + self.table.keys
        let resolved = Set(endpoints.filter { $0.address != nil }.map(\.entry))
        let servers: [HostPort] = (self.directory.addresses + more).filter { !resolved.contains($0) } + endpoints.map(\.target)
        let proxy: HostPort? = self.dialer.proxy.url?.address
        let hasOtherWay: Bool =
            self.settings.isDialled || self.settings.sourceAddress != nil || self.settings.interface != nil
            || (proxy != nil && proxy?.address == nil)
        func addresses(_ link: HostPort) -> [HostPort] { self.dialledNames[link] ?? [link] }
        device.set(
            NodeInput.Links(
                servers: Set(servers.flatMap(addresses)), proxies: Set(proxy.map(addresses) ?? []),
                callers: self.settings.isDialled ? self.earlierCallers.union(self.linkEnds) : [],
                hasOtherWay: hasOtherWay))
    }

    func connection(_ connection: ServerConnection, reached address: IPAddress) {
        self.linkEnds = [address] + self.linkEnds.filter { $0 != address }.prefix(Self.earlierLinkLimit)
        if self.settings.isDialled { self.exemptLinks() }
        self.packets?.device.noteLink(to: address)
        self.expireEarlierCallers()
    }

    /// The machine may have moved since the previous process. That shows only once a server has dialled.
    func expireEarlierCallers() {
        guard !self.earlierCallers.isEmpty, !self.linkEnds.isEmpty else { return }
        self.environment.eventLoop.assumeIsolated().scheduleTask(in: Self.callerGrace) {
            self.earlierCallers = []
            self.exemptLinks()
        }
    }

    /// Looks up the names that a dial resolves by itself: the proxy's, and those of WebSocket fronts. A name keeps its addresses
    /// while DNS fails.
    func resolveDialledNames() {
        guard self.packets != nil, !self.settings.isDialled else { return }
        let fronts: [HostPort] = self.directory.addresses.filter { !$0.isName && !self.dialer.leavesNameToProxy($0) }
        let names: [HostPort] = (fronts + [self.dialer.proxy.url?.address].compactMap(\.self)).filter { $0.address == nil }
        self.dialledNames = self.dialledNames.filter { names.contains($0.key) }
        for name in names {
            NameResolver.ofServers.addresses(host: name.host.description, port: name.port, on: self.environment.eventLoop)
                .assumeIsolated().whenSuccess { addresses in
                    self.dialledNames[name] = addresses.compactMap { HostPort($0.shortText) }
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
