import CSpawn
import Dispatch
import Glibc
import Synchronization

/// Runs a program to its end. No thread of the concurrency pool blocks meanwhile.
extension Spawn {
    package enum End: Equatable, Sendable {
        case exit(CInt)
        case signal(CInt)
        /// These three have killed its process group.
        case timedOut, tooMuchOutput, cancelled
        /// With SIGCHLD ignored, the kernel discards the exit status.
        case unknown(errno: CInt)
    }

    package enum Output: Sendable {
        /// At most this many bytes of each stream.
        case captured(limit: Int)
        /// Both streams go to this process's standard error.
        case logged
    }

    package struct Finished: Sendable {
        package let end: End
        package let output: [UInt8]
        package let errors: [UInt8]
    }

    /// The programs for whose output a task is waiting.
    private static let capturing = Mutex<Set<pid_t>>([])
    /// The kernel has no event for a memfd that grows.
    private static let sizeCheckInterval: Duration = .milliseconds(20)
    /// `MFD_CLOEXEC` of <linux/memfd.h>.
    private static let closeOnExec: UInt32 = 1

    /// Call before execve(2), which ends those tasks. Nobody would then stop or reap their programs.
    package static func endRunningPrograms() {
        for process in Self.capturing.withLock({ $0 }) {
            kill(-process, SIGKILL)
            waitpid(process, nil, 0)
        }
    }

    /// Throws if the program cannot be started. It needs no file system to write to.
    package static func run(
        _ command: [String], environment: [String: String], searchesPath: Bool = false, output: Output, timeout: Duration
    ) async throws(Failure) -> Finished {
        guard case .captured(let limit) = output else {
            let process: pid_t = try Self.start(
                command, environment: environment, output: STDERR_FILENO, errors: STDERR_FILENO, searchesPath: searchesPath)
            return Finished(end: await Self.wait(for: process, timeout: timeout), output: [], errors: [])
        }
        // Files instead of pipes: a daemon that the program leaves behind may keep them open, and go on writing.
        let files: [CInt] = ["output", "errors"].map { (name: String) in memfd_create(name, Self.closeOnExec) }
        defer { for file in files where file >= 0 { close(file) } }
        guard files.allSatisfy({ $0 >= 0 }) else { throw Failure(code: errno) }
        let process: pid_t = try Self.start(
            command, environment: environment, output: files[0], errors: files[1], searchesPath: searchesPath)
        Self.capturing.withLock { _ = $0.insert(process) }
        defer { Self.capturing.withLock { _ = $0.remove(process) } }
        let end: End = await Self.wait(for: process, timeout: timeout) { files.contains { Self.size(of: $0) > limit } }
        return Finished(end: end, output: Self.bytes(of: files[0], limit: limit), errors: Self.bytes(of: files[1], limit: limit))
    }

    private static func wait(for process: pid_t, timeout: Duration, hasTooMuchOutput: (@Sendable () -> Bool)? = nil) async -> End
    {
        let reasonToKill: End? = await withTaskGroup(of: End?.self) { group in
            group.addTask {
                await Self.termination(of: process)
                return nil
            }
            group.addTask { await Task.pause(for: timeout) ? End.timedOut : End.cancelled }
            if let hasTooMuchOutput {
                group.addTask {
                    while !hasTooMuchOutput() {
                        guard await Task.pause(for: Self.sizeCheckInterval) else { return End.cancelled }
                    }
                    return End.tooMuchOutput
                }
            }
            defer { group.cancelAll() }
            guard let reason: End = await group.next() ?? nil else { return nil }
            kill(-process, SIGKILL)
            return reason
        }
        var status: CInt = 0
        guard waitpid(process, &status, WNOHANG) == process else { return reasonToKill ?? .unknown(errno: errno) }
        if let reasonToKill { return reasonToKill }
        if let hasTooMuchOutput, hasTooMuchOutput() { return .tooMuchOutput }
        return status & 0x7f == 0 ? .exit(status >> 8 & 0xff) : .signal(status & 0x7f)
    }

    /// Returns when the process has ended, even in a cancelled task. It is not reaped, so its id is still safe to signal.
    private static func termination(of process: pid_t) async {
        await withCheckedContinuation { (continuation: CheckedContinuation<Void, Never>) in
            // A queue of its own gets a thread of its own. A pidfd would need none, but older kernels and sandboxes lack it.
            DispatchQueue(label: "waitid").async {
                var information = siginfo_t()
                while waitid(P_PID, id_t(process), &information, WEXITED | WNOWAIT) != 0, errno == EINTR {}
                continuation.resume()
            }
        }
    }

    private static func size(of file: CInt) -> Int {
        var status = stat()
        return fstat(file, &status) == 0 ? status.st_size : 0
    }

    private static func bytes(of file: CInt, limit: Int) -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: min(Self.size(of: file), limit))
        let count: Int = pread(file, &bytes, bytes.count, 0)
        return Array(bytes.prefix(max(count, 0)))
    }
}
