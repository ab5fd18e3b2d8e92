import ClusterAPI
import TunnelWire

/// How the last link to a peer ended.
package enum LinkEnding: Equatable, Sendable {
    /// The peer sent CLOSE: it is stopping, or freezing for a restart.
    case announced
    /// Reset, or closed without CLOSE: the process may have died.
    case broken
    /// This end timed the link out.
    case silent
}

/// An authenticated peer on a control link.
package struct PeerIdentity: Equatable, Sendable {
    package var name: ServerName
    /// The peer's installation id, for information only. Its voter id is the one in its member record.
    package var id: WireID
    /// The id of its process.
    package var instance: WireID

    package init(name: ServerName, id: WireID, instance: WireID) {
        self.name = name
        self.id = id
        self.instance = instance
    }
}

/// The inputs of a `ClusterNode`.
package enum ClusterEvent: Sendable {
    /// The `deadline` has passed.
    case timer
    /// The first control link with a peer is up.
    case linked(PeerIdentity)
    /// The last control link with a peer is gone.
    case unlinked(ServerName, LinkEnding)
    /// This server has a new data session with a peer; messages sent before it existed were dropped.
    case dataLinked(ServerName)
    /// A dial to a peer's address was refused.
    case dialRefused(ServerName)
    case received(ClusterMessage, from: ServerName)
    /// The state of a `ClusterAction.store` is on disk. Tickets are confirmed in order, and each covers all earlier ones.
    case stored(ticket: UInt64)
    /// Sets or removes one of this server's registry entries.
    case set(RegistryKey, RegistryRecord?)
    /// A client here wants a port. `id` is the caller's; the answer comes as `ClusterAction.answered`.
    case request(id: UInt64, PortRequest)
    /// The caller has cancelled its request.
    case withdraw(id: UInt64)
    /// This server has stopped listening on a port for good (after `ClusterAction.unbind`).
    case unbound(UInt16, token: Ballot)
    /// An operator's command; answered like a request.
    case administer(id: UInt64, ClusterCommand)
    /// This server has a session with a client of which `owner` still lists another instance.
    case staleSession(client: String, instance: WireID, owner: ServerName)
    /// This server wants to drain; answered when it may: one server at a time.
    case requestDrain(id: UInt64)
    /// The configured bootstrap peers, including this server.
    case configured(peers: [PeerAddress])
    case configuredEngine(EngineKind)
    /// The range of dynamic ports. Assigned ports outside it are kept.
    case configuredPorts([ClosedRange<UInt16>])
    /// What this server sees in etcd has changed; nil if none is configured.
    case etcd(EtcdView?)
    /// Nil lets this server take part in elections again.
    case suspend(Suspension?)
    /// A part of the cluster whose state this server does not take has removed it.
    case removedElsewhere
    /// This server is shutting down.
    case leave
    /// A new process of this server takes over within this time.
    case restart(within: Duration)
}

/// The outputs of a `ClusterNode`, to be performed in order.
package enum ClusterAction: Sendable {
    /// Dropped if the peer is unreachable.
    case send(ClusterMessage, to: ServerName)
    /// Write this to disk atomically and durably, then report the ticket. A newer state may replace a queued one.
    case store(StoredState, ticket: UInt64)
    /// What this server wants from etcd has changed; nil if it needs no connection.
    case etcd(EtcdGoal?)
    /// Dial the peer now, skipping the backoff.
    case dial(ServerName)
    /// A member is new or has changed state.
    case memberChanged(MemberView)
    /// A member has been gone for so long that it is no longer dialled.
    case memberForgotten(ServerName)
    /// Another server's entry has changed; nil if it or its owner is gone.
    case entryChanged(owner: ServerName, RegistryKey, RegistryRecord?)
    case leadershipChanged(Leadership)
    /// This server has led with an earlier state, as from a reverted snapshot, and takes that peer's.
    case caughtUp(from: ServerName)
    /// All assigned ports, after a change.
    case portsChanged([MappedPort])
    case recordsChanged(RecordChanges)
    /// Stop listening on the port that was assigned under this token, then report `unbound`.
    case unbind(UInt16, token: Ballot)
    case answered(id: UInt64, RequestOutcome)
    /// End this client's session here if it has this instance and does not answer within a second.
    case challenge(client: String, instance: WireID)
    /// Ask this many local clients to prefer another server.
    case spread(Int, to: ServerName)
}
