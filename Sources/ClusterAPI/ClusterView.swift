import TunnelWire

/// A snapshot of the cluster for the admin API.
package struct ClusterView: Sendable {
    package var members: [MemberView] = []
    /// Smoothed, for the peers that are linked.
    package var roundTrips: [ServerName: Duration] = [:]
    package var leadership: Leadership?
    /// Configured addresses at which no peer has answered yet, and why.
    package var unanswered: [(address: PeerAddress, problem: String)] = []
    /// What cannot be done at the moment, and why.
    package var waiting: String?
    /// The endpoint of etcd that is in use.
    package var etcdEndpoint: String?

    package init() {}
}

/// What the cluster's metrics report.
package struct ClusterStatistics: Sendable {
    /// This server included.
    package var members: [MemberView.State: Int] = [:]
    package var unansweredPeers = 0
    package var term: UInt64 = 0
    package var isLeader = false
    package var registryEntries = 0
    package var assignments = 0
    package var leaderChanges = 0

    package init() {}
}
