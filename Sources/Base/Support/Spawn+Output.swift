import Glibc
import Synchronization

extension Spawn {
    /// The programs for whose output a task is waiting.
    private static let running = Mutex<Set<pid_t>>([])

    /// Call before execve(2), which ends those tasks. Nobody would then stop or reap their programs.
    package static func endRunningPrograms() {
        for process in Self.running.withLock({ $0 }) {
            kill(-process, SIGKILL)
            waitpid(process, nil, 0)
        }
    }

    /// Runs a program and returns its standard output, whatever its exit code. It needs no file system to write to.
    ///
    /// Nil if it cannot be started. Also nil after `timeout`, more than `limit` bytes or a cancellation, which kill it.
    package static func output(
        of command: [String], environment: [String: String], limit: Int, timeout: Duration
    ) async -> [UInt8]? {
        var ends: [CInt] = [-1, -1]
        guard socketpair(AF_UNIX, CInt(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0, &ends) == 0 else { return nil }
        defer { close(ends[0]) }
        let nowhere: CInt = open("/dev/null", O_WRONLY | O_CLOEXEC)
        let process: pid_t? = try? Self.start(
            command, environment: environment, output: ends[1], errors: nowhere, searchesPath: true)
        close(ends[1])
        close(nowhere)
        guard let process else { return nil }
        Self.running.withLock { _ = $0.insert(process) }
        defer { Self.running.withLock { _ = $0.remove(process) } }
        let output: [UInt8]? = await Self.read(ends[0], limit: limit, until: .now + timeout)
        kill(-process, SIGKILL)
        // A task of its own still pauses when this one is cancelled.
        while waitpid(process, nil, WNOHANG) == 0 { await Task { _ = await Task.pause(for: .milliseconds(5)) }.value }
        return output
    }

    private static func read(_ descriptor: CInt, limit: Int, until deadline: ContinuousClock.Instant) async -> [UInt8]? {
        var output: [UInt8] = []
        var buffer = [UInt8](repeating: 0, count: 64 << 10)
        while output.count <= limit, .now < deadline, !Task.isCancelled {
            let count: Int = recv(descriptor, &buffer, buffer.count, CInt(MSG_DONTWAIT))
            if count == 0 { return output }
            if count > 0 { output += buffer[..<count] } else { await Task.pause(for: .milliseconds(10)) }
        }
        return nil
    }
}
