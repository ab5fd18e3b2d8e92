import Addresses
import Settings

/// Where the machine's other daemons listen, or may. Trying to bind misses one that is stopped, and a worker whose direct links
/// are off for now.
package struct OtherListeners: Sendable {
    private var listeners: [(unit: String, address: HostPort)] = []

    init() {}

    init(_ daemons: [Installation]) {
        for daemon in daemons {
            let settings: CheckedSettings? = daemon.configuration.flatMap {
                try? SettingsLoader.check(
                    text: $0, name: daemon.configurationPath, dropIns: daemon.dropIns, in: .current(environment: [:]))
            }
            let address: HostPort? =
                daemon.role == .server
                ? settings?.server?.address : settings?.client.flatMap { $0.isPassive || $0.allowsDirectLinks ? $0.listen : nil }
            if let address { self.listeners.append((daemon.machine.unit(of: daemon.role), address)) }
        }
    }

    /// The unit that has this address's port.
    func owner(of address: HostPort) -> String? { self.listeners.first { $0.address.collides(with: address) }?.unit }

    /// The same host, with the next port that none of them has.
    func alternative(to address: HostPort) -> HostPort? {
        (1...self.listeners.count + 1).lazy.compactMap { HostPort(host: address.host, port: address.port + $0) }
            .first { self.owner(of: $0) == nil }
    }

    /// - Parameter remedy: gets a port that is free.
    package func expectFree(_ address: HostPort, remedy: (Int) -> String) throws(SetupError) {
        guard let unit = self.owner(of: address) else { return }
        let port: Int = self.alternative(to: address)?.port ?? ClientSettings.defaultPort
        throw SetupError(.unavailable, "cannot listen on \(address): \(unit) on this machine uses that port; \(remedy(port))")
    }
}

extension Installation {
    /// Throws if a worker that the controllers dial would take another daemon's port.
    package func expectFree(dialledAt listen: HostPort) throws(SetupError) {
        guard listen != self.passiveAddress else { return }
        try self.otherListeners.expectFree(listen) {
            "get an invitation with --dial HOST:\($0), or behind a port forward pass --listen :\($0)"
        }
    }

    /// Where a worker has to listen for direct links, if not where its configuration says.
    func directListen(for record: SetupRecord) -> String? {
        guard self.role == .client, record.nodeNetwork != nil, record.listen == nil else { return nil }
        guard let settings = try? self.clientSettings(in: .current(environment: [:])),
            settings.kubernetes?.allowsDirectLinks != false, self.otherListeners.owner(of: settings.listen) != nil
        else { return self.record?.directListen }
        return self.otherListeners.alternative(to: settings.listen)?.description
    }
}
