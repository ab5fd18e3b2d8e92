import ClusterAPI
import TunnelWire

/// Decides when a restarted server takes its machine's packets back from the fallback route. Until it can relay through its peers,
/// it would drop what that route delivers. Pure.
struct RelayReadiness {
    /// For the first sign of a peer. If none runs, the fallback route delivers nothing either.
    static let silenceLimit: Duration = .seconds(1)
    /// A peer may stay out of reach, and the workers that are linked only to this server need the device.
    static let limit: Duration = .seconds(5)

    /// The peers that the previous process knew.
    var expected: Set<ServerName>
    /// The peers that gossip has named, except those that have left.
    var members: [ServerName: MemberView.State] = [:]
    /// The peers whose registry entries have arrived, and with which every event loop has a data session.
    var relays: Set<ServerName> = []

    func isReady(after wait: Duration) -> Bool {
        guard !self.members.isEmpty else { return self.expected.isEmpty || wait >= Self.silenceLimit }
        return wait >= Self.limit || self.members.allSatisfy { $0.value != .alive || self.relays.contains($0.key) }
    }
}
