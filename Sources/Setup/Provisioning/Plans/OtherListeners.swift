import Addresses
import Settings

/// Where the machine's other daemons listen, or may. Trying to bind misses one that is stopped, and a worker whose direct links
/// are off for now.
package struct OtherListeners: Sendable {
    var listeners: [(unit: String, address: HostPort)] = []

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
