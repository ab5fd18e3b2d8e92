import ClusterCore
import Support
import TunnelWire

/// What the admin API shows of the cluster, as it was a moment ago.
struct ClusterView: Sendable {
    var members: [MemberView] = []
    /// Smoothed, of those that are linked.
    var roundTrips: [ServerName: Duration] = [:]
    var leadership: Leadership?
    var mappedPorts: [MappedPort] = []
    /// Configured addresses at which no peer has answered yet, and why.
    var unanswered: [(address: PeerAddress, problem: String)] = []
}
