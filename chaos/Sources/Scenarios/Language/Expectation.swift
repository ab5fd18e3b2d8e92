import Workloads

/// A property that must hold during a run: one key of `expectations:`, or one of `always`.
package enum Expectation: Sendable, Equatable, Hashable {
    // Traffic. Time limits are extended by the latency of the control.
    /// At most this many requests of the kind fail.
    case failed(Observation.Kind, Count)
    /// No successful request of the kind takes longer.
    case slowest(Observation.Kind, Duration)
    /// The 99th percentile of the latency.
    case p99(Observation.Kind, Duration)
    /// No successful request on a new connection exceeds their median by more than this.
    case slowestOverMedian(Duration)
    /// The longest time in which a client completes no short request.
    case longestSilence(Duration)
    /// No watch event or stream message is later than this, including across a reconnect.
    case latestEvent(Duration)
    /// At most this many long streams (watches, execs, streams to mapped ports) end prematurely.
    case broken(Count)
    /// Requests are back to normal within this time after each fault.
    case recovered(Duration)
    /// What happens to the `streams` on a server that a fault hits. All others must survive.
    case affectedStreams(StreamFate)
    /// Upgrades and restarts hand over all `streams`, or as many as fit the capacity, and every byte arrives.
    case handoff(capacity: Int?)
    /// Less than this share (0 to 1) of the clients' connections is dialed through a second server.
    case dialHedges(Double)

    // Cluster.
    /// The longest time without a leader.
    case leaderless(Duration)
    /// No server that ran and was reachable is declared dead.
    case noFalseDeath
    /// No server is declared dead at all.
    case noDeaths
    /// Every peer declares the victim of a fault dead within this time.
    case deathDetected(Duration)
    /// Another server leads within this time of each fault.
    case failover(Duration)
    /// No server becomes leader while another one still leads.
    case oneLeaderAtATime
    /// Mapped ports never change, and none is given to two exposures.
    case portsKept
    /// A new dynamic port is assigned within this time. While etcd has no quorum none is, and the servers say that it waits.
    case newPorts(Duration)
    /// The status of a server that cannot use etcd says so within this time, and stops saying so as soon after.
    case outageReported(Duration)
    /// The cluster converges within this time after the last fault.
    case agreement(Duration)

    // Processes.
    /// A supervised process that hangs or dies is back within this time.
    case restartedWithin(Duration)
    /// No process gains more than this many file descriptors over the run.
    case openFiles(Int)
    /// No process gains more than this many bytes of resident memory over the run.
    case memory(Int)

    // Always checked.
    /// No delivered data is lost, repeated, reordered or corrupted.
    case noHarm
    /// At most one leader per term.
    case oneLeaderPerTerm
    /// No process exits unless the harness ends it.
    case allAlive
    /// No log has a line at level `error` or above, or unstructured output.
    case cleanLogs
    /// Every long stream is open and flowing at the end.
    case streamsGoOn

    /// Checked in every scenario, unless `without:` names one that a fault is meant to violate.
    package static let always: [Expectation] = [.noHarm, .oneLeaderPerTerm, .allAlive, .cleanLogs, .streamsGoOn]

    /// A budget of failures.
    package enum Count: Sendable, Equatable, Hashable {
        case atMost(Int)
        /// This share (0 to 1) of all attempts.
        case share(Double)
        case perFault(Int)
        /// Those in flight when a fault is injected, and no others.
        case inFlight
    }
}
