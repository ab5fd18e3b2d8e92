import TunnelWire

/// Keeps a restored cluster from linking with the servers of the cluster that it was copied from.
///
/// The side with the later restore decides, because only it knows what the operator has agreed to.
package struct TimelineGate: Equatable, Sendable {
    /// Nil if this server's state was never restored. A later restore has a higher id.
    package var id: WireID?
    /// The installations that the operator has told to follow the restore.
    package var survivors: Set<WireID> = []

    package init() {}

    /// Whether that server is to follow this restore. One that was itself restored later never does.
    package func awaits(_ installation: WireID, on timeline: WireID?) -> Bool {
        self.survivors.contains(installation) && timeline?.high ?? 0 <= self.id?.high ?? 0
    }

    /// Whether a server of this cluster has a state that must not be mixed with this one's.
    package func separates(_ peer: Hello) -> Bool {
        // A server without a cluster has nothing to lose.
        guard !peer.cluster.isEmpty, peer.timeline != self.id else { return false }
        return !self.awaits(peer.installation, on: peer.timeline)
    }

    package func refuses(_ peer: Hello) -> Bool {
        guard let id = self.id, self.separates(peer) else { return false }
        return id.high >= peer.timeline?.high ?? 0
    }
}
