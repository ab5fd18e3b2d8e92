import AdminModel
import Foundation
import Support

#if canImport(Glibc)
import Glibc
#endif

/// The program that is to take this one's place: asked whether it can, and executed.
struct NextProgram: Sendable {
    /// What it is started with.
    struct Setup: Sendable {
        /// The program's name, for messages.
        var name: String
        /// Where its file is; a package manager may have replaced it since.
        var program: String
        var arguments: [String]
        var environment: [String: String]
        var configuration: String
        /// By which the other ends know this process.
        var ownName: String
        /// See `DaemonService.heldAddresses`.
        var heldAddresses: [String] = []
    }

    private let setup: Setup

    /// Says to the program that is asked whom it is to follow.
    static let nameVariable = "GOTUNNEL_FOLLOWS"
    /// How long it may take to answer.
    private static let patience = Duration.seconds(10)
    /// What it may say, in bytes.
    private static let longestAnswer = 4_096

    init(_ setup: Setup) { self.setup = setup }

    /// Which formats of a handoff it reads. Throws, for the operator, when it cannot be started or would refuse the configuration.
    func vet() async throws -> ClosedRange<UInt16> {
        let program = PrintableText.clean(self.setup.program)
        let check = try await self.examination()
        guard check.code == 0 else {
            throw AdminError(
                422,
                "nothing was changed: \(program) would not start with this configuration: \(PrintableText.clean(check.text.trimmingCharacters(in: .whitespacesAndNewlines), limit: 1_000))"
            )
        }
        let answer = try await self.ask(["--handoff-formats"])
        let numbers = answer.text.split(whereSeparator: { !$0.isNumber }).compactMap { UInt16($0) }
        // A program that knows no such option reads no handoff at all.
        guard answer.code == 0, numbers.count == 2, numbers[0] <= numbers[1] else { return 0...0 }
        return numbers[0]...numbers[1]
    }

    private func examination() async throws -> (code: CInt, text: String) {
        let configuration = ["--config", self.setup.configuration]
        let answer = try await self.ask(configuration + ["--check-start"])
        // One that does not know the question (EX_USAGE) can look at the file at least.
        return answer.code == 64 ? try await self.ask(configuration + ["--check"]) : answer
    }

    /// Returns only when it fails, with the error number.
    func execute(environment: [String: String]) -> CInt {
        // A signal that comes before the new program listens must not end it.
        for number in [SIGHUP, SIGTERM, SIGINT] { signal(number, SIG_IGN) }
        var none = sigset_t()
        sigemptyset(&none)
        pthread_sigmask(SIG_SETMASK, &none, nil)
        return Spawn.withVectors([self.setup.program] + self.setup.arguments.dropFirst(), environment) { argv, envp in
            execve(self.setup.program, argv, envp)
            let failure = errno
            // The file may be gone; the running image is still there.
            execve("/proc/self/exe", argv, envp)
            return failure
        }
    }

    private func ask(_ arguments: [String]) async throws -> (code: CInt, text: String) {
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
        // It must not take itself for the service.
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

    /// What it says until it ends; one that takes too long is killed.
    private func output(of process: pid_t, _ descriptor: CInt) -> String {
        var text: [UInt8] = []
        let end = ContinuousClock.now + Self.patience
        var buffer = [UInt8](repeating: 0, count: 1_024)
        while true {
            let left = Int((end - ContinuousClock.now) / .milliseconds(1))
            var wanted = pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0)
            guard left > 0, poll(&wanted, 1, CInt(clamping: left)) != 0 else {
                kill(process, SIGKILL)
                return "no answer within \(Self.patience)"
            }
            let count = read(descriptor, &buffer, buffer.count)
            guard count > 0 else { return String(decoding: text, as: UTF8.self) }
            text.append(contentsOf: buffer.prefix(min(count, Self.longestAnswer - text.count)))
        }
    }
}
