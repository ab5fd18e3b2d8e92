import TunnelWire

/// How what a server sees in etcd relates to its own state.
enum PrefixState: Equatable, Sendable {
    case unconfigured
    case connecting
    case empty
    /// The prefix belongs to another cluster, or this server has yet to learn its cluster from a peer.
    case foreign(WireID)
    /// This cluster used the prefix in an earlier cycle. Leading there could make a second leader beside the one in the prefix
    /// that it uses now.
    case abandoned
    /// A write of several transactions was interrupted, and this server's copy is too old to repeat it.
    case incomplete
    /// The prefix holds a state that a restore has set apart from this server's.
    case otherTimeline
    /// The prefix holds a later state that lacks changes which this server has committed.
    case lacksChanges
    case usable

    /// - Parameter cluster: nil on a new server, which recognizes its cluster by its own name among the servers.
    init(_ view: EtcdView?, name: ServerName, cluster: WireID?, position: StatePosition) {
        guard let contents = view?.contents, let head = contents.head else {
            self = view == nil ? .unconfigured : view?.contents == nil ? .connecting : .empty
            return
        }
        let isOwn = cluster.map { $0 == head.cluster } ?? (contents.state.voters.voter(named: name) != nil)
        if !isOwn {
            self = .foreign(head.cluster)
        } else if head.position.era < position.era.handover {
            self = .abandoned
        } else {
            self = !head.isComplete && head.position > position && position.era.engine == .etcd ? .incomplete : .usable
        }
    }

    /// Whether a server may replace what the prefix holds with its own copy, if an operator asks for it.
    var isReplaceable: Bool { self == .empty || self == .abandoned || self == .incomplete || self.isSplit }

    var isSplit: Bool { self == .otherTimeline || self == .lacksChanges }

    var problem: String? {
        switch self {
        case .unconfigured: "server.cluster.etcd is not set"
        case .connecting: "etcd has not answered yet"
        case .empty: "the prefix in etcd is empty"
        case .foreign(let cluster): "the prefix in etcd belongs to the cluster \(cluster)"
        case .abandoned: "the prefix in etcd holds only a state from before the last migration"
        case .incomplete: "the state in etcd is incomplete, and this server's copy is older"
        case .otherTimeline: "a restore has set the state in etcd apart from this server's; see docs/tasks/split-cluster.md"
        case .lacksChanges:
            "the state in etcd lacks changes that this server has committed; see docs/tasks/split-cluster.md"
        case .usable: nil
        }
    }
}
