import TunnelWire

/// A member's public state.
package struct MemberView: Equatable, Sendable {
    package enum State: String, Sendable, CaseIterable {
        case alive, suspect, dead, left, restarting
    }

    package var name: ServerName
    package var state: State
    package var incarnation: Incarnation
    /// Where peers dial it.
    package var addresses: [PeerAddress]
    /// The member's voter id; nil while unknown.
    package var id: WireID?

    package init(name: ServerName, state: State, incarnation: Incarnation, addresses: [PeerAddress], id: WireID?) {
        self.name = name
        self.state = state
        self.incarnation = incarnation
        self.addresses = addresses
        self.id = id
    }
}

/// This server's role, and the leader as far as it knows.
package struct Leadership: Equatable, Sendable {
    package enum Role: String, Sendable, CaseIterable {
        case leader, follower, candidate, learner
    }

    package var role: Role
    package var term: UInt64
    /// Nil while unknown.
    package var leader: ServerName?
    /// The cluster id; nil before the bootstrap.
    package var cluster: WireID?
    package var voters: VoterSet
    /// As leader: it has committed in its term and serves requests.
    package var isServing: Bool
    /// With etcd there are no votes, and `voters` lists the servers that may listen on ports.
    package var engine: EngineKind

    package init(
        role: Role, term: UInt64, leader: ServerName?, cluster: WireID?, voters: VoterSet, isServing: Bool, engine: EngineKind
    ) {
        self.role = role
        self.term = term
        self.leader = leader
        self.cluster = cluster
        self.voters = voters
        self.isServing = isServing
        self.engine = engine
    }
}
