import Dispatch
import Foundation
import Glibc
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
    private let queue = DispatchQueue(label: "gotunnel.hooks")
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
        self.queue.async { self.work() }
    }

    /// Returns when all hooks requested so far have finished.
    func waitUntilIdle() async {
        await withCheckedContinuation { continuation in self.queue.async { continuation.resume() } }
    }

    private func work() {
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
        switch HookProcess.run(command, environment: environment, limit: Self.limit) {
        case .exit(0): self.logger.notice("hook has run", metadata: metadata)
        case let end:
            self.logger.error("hook failed", metadata: .event(.hookFailed).with("end", "\(end)").merging(metadata) { $1 })
        }
    }
}

/// One run of a hook program. Its output goes to this process's standard error; it inherits nothing else.
enum HookProcess {
    enum End: Equatable, CustomStringConvertible {
        case exit(Int32)
        case signal(Int32)
        case timedOut
        case notStarted(String)

        var description: String {
            switch self {
            case .exit(let code): "exit code \(code)"
            case .signal(let number): "signal \(number)"
            case .timedOut: "timed out after 10 s and was killed"
            case .notStarted(let reason): "cannot be started: \(reason)"
            }
        }
    }

    /// Waits for the program to exit. After `limit`, its whole process group is killed.
    static func run(_ command: [String], environment: [String: String], limit: Duration) -> End {
        let pid: pid_t
        do {
            pid = try Spawn.start(command, environment: environment, output: STDERR_FILENO, errors: STDERR_FILENO)
        } catch {
            return .notStarted("\(error)")
        }
        let deadline = ContinuousClock.now + limit
        var status: Int32 = 0
        while true {
            let found = waitpid(pid, &status, WNOHANG)
            if found == pid { return status & 0x7F == 0 ? .exit(status >> 8 & 0xFF) : .signal(status & 0x7F) }
            if found < 0, errno != EINTR { return .notStarted("waitpid failed") }
            guard ContinuousClock.now < deadline else { break }
            usleep(10_000)
        }
        kill(-pid, SIGKILL)
        waitpid(pid, &status, 0)
        return .timedOut
    }
}
