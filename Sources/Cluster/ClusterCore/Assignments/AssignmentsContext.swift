import ClusterAPI
import TunnelWire

/// What the assignments need to know about the rest of the server to handle an event.
package struct AssignmentsContext: Sendable {
    /// This server's term.
    package var term: UInt64
    /// The number of the next heartbeat round.
    package var nextRound: UInt64
    /// Every server that may listen on mapped ports, this one included, with its voter id where that is known.
    package var servers: [ServerName: WireID?]
    /// The subset of `servers` that this server can reach, itself included; nil means all.
    package var reachable: Set<ServerName>?
    /// The fixed ports that clients claim or have reserved, with reference counts.
    package var claimed: [UInt16: Int]
    /// The registered exposures that want a dynamic port, with reference counts.
    package var registered: [GrantHolder: Int]
    /// Ports kept for the exposures that had them before this cluster existed.
    var carried: [CarriedPort: Int] = [:]

    /// The voter id of a server that can be reached.
    func voter(at name: ServerName) -> WireID? {
        self.reachable?.contains(name) ?? true ? self.servers[name] ?? nil : nil
    }

    func isRegistered(_ grant: PortGrant) -> Bool { self.registered[GrantHolder(grant)] != nil }

    package init(
        term: UInt64, nextRound: UInt64, servers: [ServerName: WireID?], claimed: [UInt16: Int],
        registered: [GrantHolder: Int], reachable: Set<ServerName>? = nil
    ) {
        self.reachable = reachable
        self.term = term
        self.nextRound = nextRound
        self.servers = servers
        self.claimed = claimed
        self.registered = registered
    }
}

/// All but `ports` are fixed for the lifetime of the process.
package struct AssignmentsConfiguration: Sendable {
    /// The range of dynamic ports.
    package var ports: [ClosedRange<UInt16>]
    /// How long a port outlives its registration.
    package var retention: Duration
    /// A leader that has not committed its first state within this time steps down.
    package var commitTimeout: Duration

    package init(ports: [ClosedRange<UInt16>], retention: Duration = .seconds(24 * 3_600), commitTimeout: Duration = .seconds(2))
    {
        self.ports = ports
        self.retention = retention
        self.commitTimeout = commitTimeout
    }

    /// The timeout of one fetch, after which the next holder is asked.
    var retry: Duration { .milliseconds(300) }
    /// The minimum interval between two full states sent to the same server.
    var installSpacing: Duration { .seconds(1) }
    /// How often the leader looks for ports whose registration is gone.
    var sweep: Duration { min(self.retention / 24, .seconds(60)) }
    /// How long an absent client keeps its port even when no other port is free.
    var grace: Duration { self.sweep * 10 }
    /// The maximum number of dynamic ports for one client.
    static let portsPerClient = 64
}

/// The outputs of `Assignments`, to be performed in order.
package enum AssignmentsAction: Equatable, Sendable {
    /// The recipient may be this server itself.
    case send(AssignmentsMessage, to: ServerName)
    /// Send it to every other reachable server.
    case broadcast(AssignmentsMessage)
    /// The actions after this one wait until the current state is on disk.
    case persist
    /// Write the current state to disk without waiting for it.
    case keep
    /// This server has its own write on disk: call `ownStored`.
    case ownStored(Ballot)
    /// Start a heartbeat round soon.
    case wantRound
    /// The committed state has changed.
    case settled
    /// This server has committed in its term and answers requests.
    case serving
    /// This server must step down.
    case stepDown
    /// Stop listening on a port.
    case unbind(UInt16, token: Ballot)
}
