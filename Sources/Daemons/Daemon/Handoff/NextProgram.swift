import AdminModel
import Foundation
import Glibc
import Support

/// The program that replaces this one in a live upgrade: checks it, then executes it.
struct NextProgram: Sendable {
    struct Setup: Sendable {
        /// The program's name, for messages.
        var name: String
        /// The path of the executable, which a package manager may have replaced since startup.
        var program: String
        var arguments: [String]
        var environment: [String: String]
        var configuration: String
        /// The configured name of this process.
        var ownName: String
        /// See `DaemonService.heldAddresses`.
        var heldAddresses: [String] = []
    }

    private let setup: Setup

    /// Tells the preflight check the name of the running process.
    static let nameVariable = "GOTUNNEL_FOLLOWS"
    private static let timeout = Duration.seconds(10)
    /// This many bytes of the program's output are kept.
    private static let maximumOutput = 4_096

    init(_ setup: Setup) { self.setup = setup }

    /// Returns the handoff formats that it reads. Throws if it cannot be started or rejects the configuration.
    func preflight() async throws -> ClosedRange<UInt16> {
        let program = PrintableText.clean(self.setup.program)
        let check = try await self.checkStart()
        guard check.code == 0 else {
            throw AdminError(
                422,
                "nothing was changed: \(program) would not start with this configuration: \(PrintableText.clean(check.text.trimmingCharacters(in: .whitespacesAndNewlines), limit: 1_000))"
            )
        }
        let answer = try await self.runInBackground(["--handoff-formats"])
        let numbers = answer.text.split(whereSeparator: { !$0.isNumber }).compactMap { UInt16($0) }
        // A program without this option reads no handoff.
        guard answer.code == 0, numbers.count == 2, numbers[0] <= numbers[1] else { return 0...0 }
        return numbers[0]...numbers[1]
    }

    private func checkStart() async throws -> (code: CInt, text: String) {
        let configuration = ["--config", self.setup.configuration]
        let answer = try await self.runInBackground(configuration + ["--check-start"])
        // An older program rejects the option with EX_USAGE, but can still check the file.
        return answer.code == 64 ? try await self.runInBackground(configuration + ["--check"]) : answer
    }

    /// Returns only on failure, with `errno`.
    func execute(environment: [String: String]) -> CInt {
        // A signal that arrives before the new program installs its handlers must not kill it.
        for number in [SIGHUP, SIGTERM, SIGINT] { signal(number, SIG_IGN) }
        var none = sigset_t()
        sigemptyset(&none)
        pthread_sigmask(SIG_SETMASK, &none, nil)
        return Spawn.withVectors([self.setup.program] + self.setup.arguments.dropFirst(), environment) { argv, envp in
            execve(self.setup.program, argv, envp)
            let failure = errno
            // The file may be gone; fall back to the running image.
            execve("/proc/self/exe", argv, envp)
            return failure
        }
    }

    private func runInBackground(_ arguments: [String]) async throws -> (code: CInt, text: String) {
        try await withCheckedThrowingContinuation { continuation in
            DispatchQueue.global().async { continuation.resume(with: Result { try self.run(arguments) }) }
        }
    }

    private func run(_ arguments: [String]) throws -> (code: CInt, text: String) {
        var ends: [CInt] = [-1, -1]
        guard pipe(&ends) == 0 else { throw SystemCallFailure("pipe", errno) }
        for end in ends { _ = fcntl(end, F_SETFD, FD_CLOEXEC) }
        defer { close(ends[0]) }
        var environment = self.setup.environment
        // The check must not act as the service.
        for name in ["NOTIFY_SOCKET", "WATCHDOG_USEC", "WATCHDOG_PID", "LISTEN_FDS", "LISTEN_PID", "LISTEN_FDNAMES"] {
            environment[name] = nil
        }
        environment[Self.nameVariable] = self.setup.ownName
        environment[ListenCheck.variable] = self.setup.heldAddresses.joined(separator: " ")
        let process: pid_t
        do {
            defer { close(ends[1]) }
            process = try Spawn.start(
                [self.setup.program] + arguments, environment: environment, output: ends[1], errors: ends[1])
        } catch {
            throw AdminError(422, "nothing was changed: \(PrintableText.clean(self.setup.program)) cannot be started: \(error)")
        }
        let text = self.output(of: process, ends[0])
        var status: CInt = 0
        while waitpid(process, &status, 0) < 0, errno == EINTR {}
        return (status & 0x7F == 0 ? (status >> 8) & 0xFF : -1, text)
    }

    /// Reads its output until it exits. Kills it on timeout.
    private func output(of process: pid_t, _ descriptor: CInt) -> String {
        var text: [UInt8] = []
        let end = ContinuousClock.now + Self.timeout
        var buffer = [UInt8](repeating: 0, count: 1_024)
        while true {
            let left = Int((end - ContinuousClock.now) / .milliseconds(1))
            var wanted = pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0)
            guard left > 0, poll(&wanted, 1, CInt(clamping: left)) != 0 else {
                kill(process, SIGKILL)
                return "timed out after \(Self.timeout)"
            }
            let count = read(descriptor, &buffer, buffer.count)
            guard count > 0 else { return String(decoding: text, as: UTF8.self) }
            text.append(contentsOf: buffer.prefix(min(count, Self.maximumOutput - text.count)))
        }
    }
}
