import AdminModel
import Daemon
import Settings

/// Whether a configured daemon runs, and what it says about itself.
struct DaemonFacts: Sendable {
    enum State: Sendable {
        case running(DaemonStatus)
        case stopped
        /// This user may not use its admin socket.
        case forbidden(String)
        case unresponsive(String)
        /// This version cannot work with it. The text names the step.
        case outdated(String)
    }

    var role: Role
    var config: String
    var socket: String
    var state: State
    var unitObstacle: SystemdUnit.Obstacle?

    var status: DaemonStatus? { if case .running(let status) = self.state { status } else { nil } }
    var server: ServerStatus? { if case .server(let status)? = self.status { status } else { nil } }
    var client: ClientStatus? { if case .client(let status)? = self.status { status } else { nil } }
    var isStopped: Bool { if case .stopped = self.state { true } else { false } }

    /// Whether a CNI has set up this machine, as far as the node network knows.
    var hasPodInterfaces: Bool { !self.podInterfaces.isEmpty }
    var podInterfaces: [String] {
        (self.status?.process.interfaces ?? []).filter { $0.role == InterfaceRole.pods.rawValue }.map(\.name)
    }

    /// Whether the daemon is a running client whose links are all down.
    var lacksLink: Bool { self.client?.links.allSatisfy { $0.state == .down } ?? false }

    /// Why a check that needs the status is skipped.
    var absence: String { "the \(self.role.rawValue) \(self.isStopped ? "is not running" : "cannot be asked")" }
}
