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
    package var suspension: Suspension?
    /// The replicated records at `committed`.
    package var records = Records()
    /// The endpoint of etcd that is in use.
    package var etcdEndpoint: String?
    /// How far this server's copy of the state has got.
    package var committed = CommitIndex.zero
    /// The latest report of this server and of each linked peer.
    package var reports: [ServerName: ServerReport] = [:]
    /// The peers with a control link.
    package var linked: Set<ServerName> = []
    /// The former voters that have not been declared gone.
    package var retired: Set<ServerName> = []
    /// The linked peers that lack changes which this server has committed, and that it therefore does not follow.
    package var refused: Set<ServerName> = []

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
    /// The linked peers whose own policy differs from this server's.
    package var policyDifferences: [ServerName] = []

    package init() {}
}
