import Addresses

/// `metrics` in the cluster settings: the port at which every controller serves `/metrics`, and to whom.
package struct MetricsSettings: Sendable, Equatable {
    package let port: Int
    /// `allow_from`; nil admits only the controller itself.
    package let sources: [CIDR]?

    /// No one address suits all controllers, so other machines need the wildcard.
    package var address: HostPort {
        guard let sources else { return HostPort(unchecked: .address(.loopback), port: self.port) }
        let wildcard: IPAddress? = sources.contains(where: \.network.isIPv6) ? IPAddress("::") : nil
        return HostPort(unchecked: .address(wildcard ?? .any), port: self.port)
    }

    package func admits(_ source: IPAddress) -> Bool {
        let address: IPAddress = source.unmapped
        return self.sources?.contains { $0.contains(address) } ?? address.isLoopback
    }
}
