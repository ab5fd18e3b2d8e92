import TestKit
import Workloads

/// Everything recorded during a run: the input of the checkers, and `evidence` in `results.json`. Times as in `Observation`.
package struct History: Codable, Sendable, Equatable {
    /// When all workloads were running.
    package var began: Double
    /// When the last fault was undone.
    package var healed: Double
    /// When the workloads were told to stop.
    package var ended: Double
    package var faults: [FaultRecord] = []
    /// Scheduled faults that were not injected, each with the reason.
    package var skipped: [String] = []
    /// What the workloads and apiservers observed through the tunnel, in time order.
    package var observations: [Observation] = []
    /// The same workload bypassing the tunnel: the latency of the machine itself.
    package var control: [Observation] = []
    /// Observations lost because they could not be written fast enough.
    package var dropped = 0
    package var views: [ClusterView] = []
    package var claims: [LeaderClaim] = []
    package var deathReports: [DeathReport] = []
    package var suspicions: [DeathReport] = []
    package var leaderChanges: [LeaderChange] = []
    package var portRequests: [PortRequestRecord] = []
    /// The scenario's `streams`, and what their backends counted in total.
    package var streams: [StreamRecord] = []
    package var stalls: [StallSample] = []
    package var backends: BackendStats?
    package var hedges: HedgeRecord?
    package var lives: [ProcessRecord] = []
    package var usage: [ProcessSample] = []
    package var logErrors: [LogError] = []
    package var agreement = AgreementRecord()

    package init(began: Double, healed: Double, ended: Double) {
        self.began = began
        self.healed = healed
        self.ended = ended
    }
}

/// An injected fault.
package struct FaultRecord: Codable, Sendable, Equatable {
    /// Its index in the schedule.
    package var number: Int
    /// `kill`, `cut` …
    package var action: String
    /// The affected processes; for a cut, both sides.
    package var victims: [String]
    /// The members of `victims` on the far side of a two-sided fault.
    package var others: [String]
    /// When the injection started.
    package var began: Double
    /// When the fault took effect.
    package var there: Double
    /// When the undoing started; nil for a one-shot fault.
    package var undoing: Double?
    /// When it was undone and the victims were ready again; nil if that failed.
    package var ended: Double?
    /// Why the harness could not inject or undo it, which makes the run inconclusive.
    package var problem: String?
    /// What gotunnel failed to do, such as a refused upgrade or a server that never came back, which fails the run.
    package var failure: String?
    /// Recorded in scenarios that expect a `handoff`.
    package var handoff: HandoffRecord?

    package init(
        number: Int, action: String, victims: [String], others: [String] = [], began: Double, there: Double,
        ended: Double? = nil, problem: String? = nil
    ) {
        self.number = number
        self.action = action
        self.victims = victims
        self.others = others
        self.began = began
        self.there = there
        self.ended = ended
        self.problem = problem
    }
}

/// The status of the servers and clients at one instant, without those that did not respond.
package struct ClusterView: Codable, Sendable, Equatable {
    package struct Server: Codable, Sendable, Equatable {
        package var name: String
        /// single, leader, follower, candidate, learner.
        package var role: String
        package var term: UInt64
        package var leader: String?
        /// The peers that it considers alive.
        package var alive: [String]
        package var clients: Int
        package var streams: Int
        /// Mapped ports by `CLIENT/EXPOSURE`.
        package var ports: [String: Int]
        /// Why an exposure has no port, by `CLIENT/EXPOSURE`; nil if all have one.
        package var pendingPorts: [String: String]?
        /// What its status says about an outage of etcd.
        package var etcdProblem: String?

        package init(
            name: String, role: String, term: UInt64, leader: String?, alive: [String], clients: Int, streams: Int,
            ports: [String: Int]
        ) {
            self.name = name
            self.role = role
            self.term = term
            self.leader = leader
            self.alive = alive
            self.clients = clients
            self.streams = streams
            self.ports = ports
        }
    }

    package struct Client: Codable, Sendable, Equatable {
        package var name: String
        /// Servers with a link that is up.
        package var linked: [String]
        /// Where its new streams go.
        package var active: String?
        package var streams: Int

        package init(name: String, linked: [String], active: String?, streams: Int) {
            self.name = name
            self.linked = linked
            self.active = active
            self.streams = streams
        }
    }

    package var t: Double
    package var servers: [Server]
    package var clients: [Client]

    package init(t: Double, servers: [Server], clients: [Client]) {
        self.t = t
        self.servers = servers
        self.clients = clients
    }

    /// The server that claims leadership in the highest term.
    package var leader: String? {
        self.servers.filter { $0.role == "leader" || $0.role == "single" }.max { $0.term < $1.term }?.name
    }
}

/// A client was told to ask for one more dynamic port.
package struct PortRequestRecord: Codable, Sendable, Equatable {
    var t: Double
    /// `CLIENT/EXPOSURE`.
    var exposure: String
}

/// A server logged that it became leader.
package struct LeaderClaim: Codable, Sendable, Equatable {
    package var t: Double
    package var server: String
    package var term: UInt64

    package init(t: Double, server: String, term: UInt64) {
        self.t = t
        self.server = server
        self.term = term
    }
}

/// A server's log entry that it now follows another leader, or none.
package struct LeaderChange: Codable, Sendable, Equatable {
    var t: Double
    var server: String
    var leader: String?
}

/// A server logged that a peer is dead.
package struct DeathReport: Codable, Sendable, Equatable {
    package var t: Double
    package var server: String
    package var peer: String

    package init(t: Double, server: String, peer: String) {
        self.t = t
        self.server = server
        self.peer = peer
    }
}

/// A log line at level `error` or above, or unstructured output such as a crash report.
package struct LogError: Codable, Sendable, Equatable {
    package var process: String
    package var line: String

    package init(process: String, line: String) {
        self.process = process
        self.line = line
    }
}

/// Whether the cluster converged after the last fault; see `AgreementCheck`.
package struct AgreementRecord: Codable, Sendable, Equatable {
    /// Seconds from the end of the faults to convergence; nil if it never converged or was not checked.
    package var after: Double?
    /// The differences that remained at the last check.
    package var differences: [String] = []

    package init() {}
}
