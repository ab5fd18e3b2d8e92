import Foundation
import Support
import Synchronization

/// A child process in its own process group, with its output in files.
package final class ChildProcess: Sendable {
    package let name: String
    /// The pid of the program itself: the wrappers (`ip netns exec`, `setpriv`, `prlimit`) exec it.
    package let pid: pid_t
    /// In `monotonicSeconds()`.
    package let startedAt = monotonicSeconds()
    private let logPath: String
    private let outputPath: String
    /// Set when the child is reaped. From then on its pid may belong to another process.
    private let reaped = Mutex<(at: Double, end: ProcessEnd)?>(nil)
    private let exited = DispatchGroup()

    init(_ command: [String], name: String, output: String, log: String, environment: [String: String]) throws {
        var descriptors: [CInt] = []
        defer { for descriptor in descriptors { close(descriptor) } }
        for path in [output, log] {
            let descriptor = open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o600)
            guard descriptor >= 0 else { throw TestError("cannot open \(path): \(String(cString: strerror(errno)))") }
            descriptors.append(descriptor)
        }
        (self.name, self.outputPath, self.logPath) = (name, output, log)
        // A client would send its links to this machine's proxy.
        let inherited = ProcessInfo.processInfo.environment.filter { !$0.key.lowercased().hasSuffix("_proxy") }
        do {
            self.pid = try Spawn.start(
                command, environment: inherited.merging(environment) { $1 }, output: descriptors[0],
                errors: descriptors[1], searchesPath: true)
        } catch {
            throw TestError("cannot run \(name): \(error)")
        }
        self.exited.enter()
        Thread.detachNewThread { self.watch() }
    }

    /// Runs `body` and stops the process afterwards. An error gets the tail of the log appended.
    package func use<Result>(
        isolation: isolated (any Actor)? = #isolation, _ body: (ChildProcess) async throws -> Result
    ) async throws -> Result {
        do {
            let result = try await body(self)
            await self.stop()
            return result
        } catch {
            await self.stop()
            throw TestError("\(error)\n\(self.tail)")
        }
    }

    // MARK: Output

    package var log: String { readFile(self.logPath) }
    package var logLines: [String] { self.log.split(separator: "\n").map(String.init) }
    package var output: String { readFile(self.outputPath) }

    /// The last lines of the log under a heading, for an error message.
    package var tail: String {
        (["--- \(self.name) (pid \(self.pid)), end of its log:"] + self.logLines.suffix(25)).joined(separator: "\n")
    }

    // MARK: Lifecycle

    /// Nil while it runs.
    package var end: ProcessEnd? { self.reaped.withLock { self.reap(&$0)?.end } }
    /// In `monotonicSeconds()`; nil while it runs.
    package var endedAt: Double? { self.reaped.withLock { self.reap(&$0)?.at } }
    package var isRunning: Bool { self.end == nil }

    /// Does nothing once the process has exited.
    package func signal(_ number: Int32, toGroup: Bool = false) {
        self.reaped.withLock { reaped in
            if self.reap(&reaped) == nil { Glibc.kill(toGroup ? -self.pid : self.pid, number) }
        }
    }

    /// - Returns: false on timeout or cancellation.
    @discardableResult
    package func waitForEnd(within timeout: Duration) async -> Bool {
        let deadline = ContinuousClock.now + timeout
        while self.isRunning {
            if ContinuousClock.now >= deadline || Task.isCancelled { return false }
            try? await Task.sleep(for: .milliseconds(5))
        }
        return true
    }

    /// Waits for the exit and returns its status.
    package func exit(within timeout: Duration = .seconds(10)) async throws -> ProcessEnd {
        await self.waitForEnd(within: timeout)
        guard let end = self.end else { throw TestError("\(self.name) did not exit within \(timeout)") }
        return end
    }

    /// Blocks the calling thread until the exit.
    func blockUntilExit() { self.exited.wait() }

    /// Sends SIGKILL and waits for the exit, even in a cancelled task.
    package func kill() async {
        self.signal(SIGKILL)
        _ = await Task { await self.waitForEnd(within: .seconds(5)) }.value
    }

    /// Sends SIGTERM, and SIGKILL after `gracePeriod`.
    package func stop(gracePeriod: Duration = .seconds(3)) async {
        self.signal(SIGCONT)
        self.signal(SIGTERM)
        if !(await self.waitForEnd(within: gracePeriod)) { await self.kill() }
    }

    /// Runs on its own thread, so that `endedAt` is accurate however late it is read. WNOWAIT leaves the reaping to `reap`,
    /// under the lock, so that `signal` cannot hit a reused pid.
    private func watch() {
        var info = siginfo_t()
        while waitid(P_PID, id_t(self.pid), &info, WEXITED | WNOWAIT) != 0, errno == EINTR {}
        self.reaped.withLock { _ = self.reap(&$0) }
        self.exited.leave()
    }

    private func reap(_ reaped: inout (at: Double, end: ProcessEnd)?) -> (at: Double, end: ProcessEnd)? {
        guard reaped == nil else { return reaped }
        var status: CInt = 0
        let result = waitpid(self.pid, &status, WNOHANG)
        if result != 0 { reaped = (monotonicSeconds(), result > 0 ? ProcessEnd(status: status) : .unseen) }
        return reaped
    }

    // MARK: Resource usage

    /// 0 once it has exited.
    package var residentBytes: Int { ProcessTable.residentBytes(of: self.pid) ?? 0 }
    package var openDescriptors: Int { ProcessTable.descriptors(of: self.pid)?.count ?? 0 }
}
