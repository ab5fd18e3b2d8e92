import Addresses
import Netlink
import Settings

/// Keeps a worker off the ports of the machine's other daemons.
extension Installation {
    /// Throws if a worker that the controllers dial would take another daemon's port.
    package func expectFree(dialledAt listen: HostPort) throws(SetupError) {
        guard listen != self.dialledListen else { return }
        try self.otherListeners.expectFree(listen) {
            "get an invitation with --dial HOST:\($0), or behind a port forward pass --listen :\($0)"
        }
    }

    /// Where a worker has to listen for direct links, if not where its configuration says. The daemon's default is IPv4 alone, so
    /// that no upgrade opens a port on a public IPv6 address.
    func directListen(for record: SetupRecord) -> String? {
        guard self.role == .client, record.nodeNetwork != nil, record.listen == nil else { return nil }
        // Before the first join there are no settings.
        let settings: ClientSettings? = try? self.clientSettings(in: .current(environment: [:]))
        let present: HostPort = settings?.listen ?? ClientSettings.defaultListen
        if let node = settings?.kubernetes, !node.allowsDirectLinks { return self.record?.directListen }
        var wanted: HostPort? = present
        // If the routes cannot be read, the listener stays as it is.
        if present.address == .any, let networks = try? MachineNetworks.read(), networks.routedFamilies.contains(.ipv6) {
            wanted = HostPort("[::]:\(present.port)")
        }
        if let taken = wanted, self.otherListeners.owner(of: taken) != nil { wanted = self.otherListeners.alternative(to: taken) }
        return wanted == present ? self.record?.directListen : wanted?.description
    }
}
