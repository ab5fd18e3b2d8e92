import Workloads

/// One entry of `faults:`: a fault and its timing.
package struct FaultPlan: Sendable, Equatable {
    package var action: FaultAction
    package var who: Target
    /// The far side of a two-sided fault.
    package var other: Target?
    package var timing: Timing
    /// The time until it is undone (for `kill`: until the restart); nil for a one-shot fault.
    package var lasts: ClosedRange<Duration>?
    /// The line in the scenario file.
    package var line: Int

    package init(
        _ action: FaultAction, _ who: Target, other: Target? = nil, _ timing: Timing, lasts: ClosedRange<Duration>? = nil,
        line: Int = 0
    ) {
        self.action = action
        self.who = who
        self.other = other
        self.timing = timing
        self.lasts = lasts
        self.line = line
    }

    /// Relative to the end of the warm-up.
    package enum Timing: Sendable, Equatable {
        /// Once.
        case at(Duration)
        /// At `first`, then periodically.
        case every(Duration, first: Duration)
        /// Repeatedly, at seeded random intervals from the range.
        case random(ClosedRange<Duration>)
        /// A fixed number of times, however long that takes. Such faults take turns: each waits until the previous one is undone and
        /// the cluster has converged, and then for a seeded random pause.
        case sequence(times: Int, pause: ClosedRange<Duration>)
    }
}

/// The faults that a scenario can inject.
package enum FaultAction: Sendable, Equatable {
    /// SIGKILL, and a restart at the end.
    case kill
    /// The same, with the state directory erased.
    case killWithDisk
    /// SIGSTOP; SIGCONT at the end.
    case stop
    /// SIGTERM and a new start, or `systemctl restart` under systemd.
    case restart
    /// `gotunnelctl upgrade`.
    case upgrade
    /// `gotunnelctl drain`; undrain at the end.
    case drain
    /// `gotunnelctl move` of a client to another of its servers.
    case move
    /// A client loses power: it goes silent without a FIN or RST, and returns as a new instance at the end.
    case reboot
    /// Resets the TCP connections of its links; needs root.
    case reset
    /// Every packet between the two is dropped.
    case cut
    /// Every packet from the first to the second is dropped.
    case cutOneWay
    /// Nothing passes between a server and etcd; its other connections work.
    case cutFromEtcd
    /// Each server reaches only its two neighbours in a ring: with five, each sees a different majority.
    case ring
    /// The link is alternately cut and restored, for this long each.
    case flap(Duration)
    /// This share (0 to 1) of its inbound packets is dropped.
    case loss(Double)
    /// Its egress is limited to this many bytes per second.
    case rate(Int)
    /// Its egress is delayed.
    case delay(Duration)
    /// It gets this share (0 to 1) of one CPU.
    case starve(Double)
    /// Its file descriptor limit is lowered to the current count plus this many.
    case exhaustFiles(Int)
    /// The disk of its state directory is full.
    case fillDisk
    /// It is restarted with clocks that run at this rate.
    case clock(Double)
    /// One thread blocks: `loop` or `control`. Needs a build with fault hooks.
    case hang(String)
    /// Servers accept both tokens, clients switch to the new one, then the old one is removed.
    case rotateToken
    /// The settings, a worker's credential and the membership change, and no server that knows of a change may act against it.
    case changeAccess
    /// A voter is killed for good and a spare server joins the voter set.
    case replaceVoter
    /// All clients of the fleet lose their links at once.
    case dropFleet
}

/// Selects the victims of a fault; resolved at injection time.
package enum Target: Sendable, Equatable, Hashable {
    case named(String)
    /// One, chosen by the seed.
    case anyServer, anyClient, anyApiserver
    /// Round robin.
    case eachServer, eachClient, eachApiserver, eachPeer
    case allServers, allClients, allApiservers
    case leader, follower
    /// The server that takes the first client's new streams, or its apiserver.
    case active, activeApiserver
    /// The server that was `active` at the first fault of the run.
    case initiallyActive
    /// All other servers and clients, as the far side of a cut.
    case everyone
    /// The member that leads etcd; two of its three members, chosen by the seed.
    case etcdLeader, etcdMajority
}
