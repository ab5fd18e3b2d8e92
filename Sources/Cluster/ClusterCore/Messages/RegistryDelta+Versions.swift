import ClusterAPI
import TunnelWire

/// The registry in a cluster where some servers predate records of routes and of reservations, and listener options.
///
/// Such a server rejects a delta that contains one, so it is sent none. But it forwards what it has as if nothing were missing,
/// and a receiver that trusted this would never request the routes again. So it is trusted only for its own entries, and all
/// others are fetched from their owners. No cluster-wide switch is needed, and a server can be downgraded at any time.
extension RegistryDelta {
    /// The delta as it is sent to a peer.
    package func prepared(forPeerKnowingRoutes peerKnowsRoutes: Bool) -> RegistryDelta {
        var delta = self
        delta.knowsRoutes = true
        guard !peerKnowsRoutes else { return delta }
        for index in delta.parts.indices {
            delta.parts[index].entries = delta.parts[index].entries.filter { !$0.key.kind.needsRouting }.map(
                \.withoutListenerOptions)
        }
        if delta.parts != self.parts { delta.omitsRoutes = true }
        return delta
    }

    /// What may be applied of a delta that came from `sender`. The next digest exchange fetches whatever is dropped here.
    package func complete(from sender: ServerName) -> RegistryDelta {
        var delta = self
        if self.omitsRoutes { delta.parts = [] }
        if !self.knowsRoutes { delta.parts.removeAll { $0.owner != sender } }
        return delta
    }
}

extension RegistryEntry {
    /// Exposures with listener options are shown as down, so that the peer does not listen for them. A TCP port stays claimed, so
    /// that it is not granted to another client.
    fileprivate var withoutListenerOptions: RegistryEntry {
        guard case .client(var client) = self.record else { return self }
        client.exposures = client.exposures.map {
            $0.listener.isDefault
                ? $0 : ExposureRecord(name: $0.name, port: $0.listener.isUDP ? .none : $0.port, isHealthy: false)
        }
        return RegistryEntry(key: self.key, version: self.version, record: .client(client))
    }
}
