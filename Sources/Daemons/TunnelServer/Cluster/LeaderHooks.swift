import Logging
import Support
import Synchronization
import Systemd
import TunnelWire

/// Runs the operator's commands when this server gains or loses leadership. Hooks run one at a time and in order; of the queued
/// ones, only the latest runs.
///
/// `on_leader` runs one election timeout after the election, when the lease of any earlier leader has expired. The hook gets the
/// term, which external systems can use as a fencing token.
final class LeaderHooks: Sendable {
    enum Role: String, Sendable {
        case leader, follower
    }

    private let commands: [Role: [String]]
    private let server: ServerName
    private let logger: Logger
    private let queue = SerialQueue()
    private let wanted = Mutex<(role: Role, term: UInt64)?>(nil)
    /// The timeout of one command.
    private static let limit = Duration.seconds(10)

    /// Each command is a program and its arguments; an empty one is skipped.
    init(onLeader: [String], onFollower: [String], server: ServerName, logger: Logger) {
        self.commands = [.leader: onLeader, .follower: onFollower]
        self.server = server
        self.logger = logger
    }

    /// Callable from any thread.
    func run(_ role: Role, term: UInt64) {
        // Also without a command, because it supersedes a hook that is queued behind a slow one.
        self.wanted.withLock { $0 = (role, term) }
        Task { await self.waitUntilIdle() }
    }

    /// Returns when all hooks requested so far have finished.
    func waitUntilIdle() async {
        await self.queue.run { await self.work() }
    }

    private func work() async {
        let next = self.wanted.withLock { wanted in
            defer { wanted = nil }
            return wanted
        }
        guard let next, let command = self.commands[next.role], let program = command.first else { return }
        let metadata: Logger.Metadata = ["hook": "on_\(next.role.rawValue)", "program": "\(program)", "term": "\(next.term)"]
        let environment = [
            "PATH": "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "GOTUNNEL_TERM": "\(next.term)",
            "GOTUNNEL_SERVER": "\(self.server)", "GOTUNNEL_ROLE": next.role.rawValue,
        ]
        guard let end = await Self.failure(of: command, environment: environment) else {
            self.logger.notice("hook has run", metadata: metadata)
            return
        }
        self.logger.error("hook failed", metadata: .event(.hookFailed).with("end", end).merging(metadata) { $1 })
    }

    /// Nil if it succeeds. Its output goes to this process's standard error; it inherits nothing else.
    private static func failure(of command: [String], environment: [String: String]) async -> String? {
        do {
            return switch try await Spawn.run(command, environment: environment, output: .logged, timeout: Self.limit).end {
            case .exit(0): nil
            case .exit(let code): "exit code \(code)"
            case .signal(let number): "signal \(number)"
            case .timedOut: "timed out after 10 s and was killed"
            case .tooMuchOutput, .cancelled, .unknown: "its exit status is unknown"
            }
        } catch {
            return "cannot be started: \(error)"
        }
    }
}
