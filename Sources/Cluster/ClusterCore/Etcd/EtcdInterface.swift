import ClusterAPI
import Support
import TunnelWire

/// The connection with etcd, as the driver of a `ClusterNode` uses it. Bound to the control plane's event loop.
///
/// Both directions carry whole states and not steps, so nothing has to be repeated after a failure or a change of endpoint.
package protocol EtcdConnection: AnyObject {
    /// Must be handled synchronously: the connection acts on the goal that results from it.
    var onView: (EtcdView) -> Void { get set }
    /// - Parameter goal: nil disconnects.
    func pursue(_ goal: EtcdGoal?)
    /// Gives up the leader key, if that takes only a moment, and disconnects for good.
    func close(done: @escaping @Sendable () -> Void)
}

/// The etcd engine's timeouts, all derived from the election timeout.
package struct EtcdTiming: Sendable {
    /// etcd grants no lease below 2 s, which limits how far the timeouts can shrink.
    package let unit: Duration

    package init(electionTimeout: Duration) { self.unit = max(electionTimeout, .milliseconds(500)) }

    /// Between two reports to the peers, and between two renewals of the lease.
    package var interval: Duration { self.unit / 2 }
    package var requestTimeout: Duration { self.unit * 2 }
    /// How long a peer's report counts, and how long a server waits for reports after it starts.
    var reportLifetime: Duration { self.unit * 3 }
    /// Long enough to outlast an election in etcd, or one unresponsive endpoint.
    package var lease: Duration { self.unit * 5 }
}

/// Says which state the keys under the prefix make up.
package struct EtcdHead: Equatable, Sendable {
    package var cluster: WireID
    package var position: StatePosition
    /// If false the other keys cannot be trusted, and only a server whose own copy has reached `position` can replace them.
    package var isComplete: Bool

    package init(cluster: WireID, position: StatePosition, isComplete: Bool) {
        self.cluster = cluster
        self.position = position
        self.isComplete = isComplete
    }
}

/// What a server last saw in etcd.
package struct EtcdView: Equatable, Sendable {
    /// The keys under the prefix.
    package struct Contents: Equatable, Sendable {
        package var head: EtcdHead?
        package var state = AssignmentState()
        /// The value of the leader key.
        package var leader: ServerName?

        package init() {}
    }

    /// This process's hold on the leader key.
    package struct Lease: Equatable, Sendable {
        /// The revision that created the key.
        package var revision: UInt64
        /// Safely before etcd could delete the key.
        package var until: Instant
        /// The unit is milliseconds since 1970.
        package var grantedAt: UInt64

        package init(revision: UInt64, until: Instant, grantedAt: UInt64) {
            self.grantedAt = grantedAt
            self.revision = revision
            self.until = until
        }
    }

    /// Nil until they have been read once.
    package var contents: Contents?
    package var lease: Lease?
    /// The latest `EtcdGoal.round` after which etcd has confirmed the lease.
    package var confirmedRound: UInt64 = 0
    /// The endpoint in use; nil while there is none.
    package var endpoint: String?
    /// Set while every endpoint fails.
    package var problem: String?

    package init() {}
}

/// What a server wants from etcd.
package struct EtcdGoal: Equatable, Sendable {
    /// The next state. It is committed when a view shows it.
    package struct Write: Equatable, Sendable {
        /// The position of the state that it follows.
        package var base: StatePosition
        package var ballot: Ballot
        package var state: AssignmentState

        package init(base: StatePosition, ballot: Ballot, state: AssignmentState) {
            self.base = base
            self.ballot = ballot
            self.state = state
        }

        package var position: StatePosition { StatePosition(era: self.state.era, ballot: self.ballot) }
    }

    /// Take the leader key if it is free, and keep it.
    package var wantsLease = false
    /// Performed only while this server holds the leader key.
    package var write: Write?
    /// Raised to have the lease confirmed now.
    package var round: UInt64 = 0
    /// Reserves the prefix before a migration. Only written while there is no leader key.
    package var claim: EtcdHead?

    package init() {}
}
