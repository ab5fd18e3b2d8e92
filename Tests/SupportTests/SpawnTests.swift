import Foundation
import Support
import Testing

@Suite struct SpawnTests {
    private struct Outcome {
        var pid: pid_t
        /// As waitpid(2) reports it.
        var status: CInt
        var output: String
        var errors: String
    }

    /// Only for commands that write less than a pipe holds.
    private func run(_ command: [String], environment: [String: String] = [:], searchesPath: Bool = false) throws -> Outcome {
        let (output, errors) = (Pipe(), Pipe())
        let pid = try Spawn.start(
            command, environment: environment, output: output.fileHandleForWriting.fileDescriptor,
            errors: errors.fileHandleForWriting.fileDescriptor, searchesPath: searchesPath)
        var status: CInt = 0
        while waitpid(pid, &status, 0) < 0, errno == EINTR {}
        func text(_ pipe: Pipe) throws -> String {
            try pipe.fileHandleForWriting.close()
            return String(decoding: try pipe.fileHandleForReading.readToEnd() ?? Data(), as: UTF8.self)
        }
        return Outcome(pid: pid, status: status, output: try text(output), errors: try text(errors))
    }

    @Test(arguments: [
        ("echo out; echo err >&2; exit 3", Spawn.End.exit(3)), ("echo out; echo err >&2; kill -TERM $$", .signal(SIGTERM)),
        ("echo out; echo err >&2; sleep 5 &", .exit(0)),
    ])
    func aProgramIsRunToItsOwnEnd(script: String, end: Spawn.End) async throws {
        let finished = try await Spawn.run(
            ["/bin/sh", "-c", script], environment: [:], output: .captured(limit: 10), timeout: .seconds(600))
        #expect(finished.end == end)
        #expect(finished.output == Array("out\n".utf8) && finished.errors == Array("err\n".utf8))
    }

    @Test func aTimeoutTooMuchOutputAndACancellationKillIt() async throws {
        @Sendable func run(_ script: String, timeout: Duration = .seconds(600)) async throws -> Spawn.Finished {
            try await Spawn.run(["/bin/sh", "-c", script], environment: [:], output: .captured(limit: 10), timeout: timeout)
        }
        #expect(try await run("sleep 3600", timeout: .milliseconds(10)).end == .timedOut)
        let flood = try await run("echo 0123456789abcdef; sleep 3600")
        #expect(flood.end == .tooMuchOutput && flood.output.count == 10)
        let task = Task { try await run("sleep 3600").end }
        task.cancel()
        #expect(try await task.value == .cancelled)
    }

    @Test func passesArgumentsAndSeparatesOutputFromErrors() throws {
        let outcome = try self.run(["/bin/sh", "-c", #"echo "$1"; echo problem >&2; exit 3"#, "sh", "two words"])
        #expect(outcome.output == "two words\n")
        #expect(outcome.errors == "problem\n")
        #expect(outcome.status == 3 << 8)
    }

    @Test func passesOnlyTheGivenEnvironment() throws {
        #expect(try self.run(["/usr/bin/env"], environment: ["B": "x=y", "A": ""]).output == "A=\nB=x=y\n")
    }

    @Test func standardInputIsDevNull() throws {
        #expect(try self.run(["/bin/readlink", "/proc/self/fd/0"]).output == "/dev/null\n")
    }

    @Test func closesDescriptorsThatAreNotCloseOnExec() throws {
        let descriptor = fcntl(STDERR_FILENO, F_DUPFD, 100)
        try #require(descriptor >= 0)
        defer { close(descriptor) }
        let open = try self.run(["/bin/ls", "/proc/self/fd"]).output.split(separator: "\n")
        #expect(open.contains("2"))
        #expect(!open.contains("\(descriptor)"))
    }

    @Test func startsANewProcessGroup() throws {
        let outcome = try self.run(["/usr/bin/cut", "-d", " ", "-f", "5", "/proc/self/stat"])
        #expect(outcome.output == "\(outcome.pid)\n")
    }

    @Test func unblocksSignals() throws {
        var (blocked, previous) = (sigset_t(), sigset_t())
        sigemptyset(&blocked)
        sigaddset(&blocked, SIGTERM)
        pthread_sigmask(SIG_BLOCK, &blocked, &previous)
        defer { pthread_sigmask(SIG_SETMASK, &previous, nil) }
        #expect(try self.run(["/bin/grep", "SigBlk", "/proc/self/status"]).output == "SigBlk:\t0000000000000000\n")
    }

    @Test func searchesPathOnlyOnRequest() throws {
        #expect(try self.run(["echo", "found"], searchesPath: true).output == "found\n")
        let failure = #expect(throws: Spawn.Failure.self) { try self.run(["echo", "found"]) }
        #expect(failure?.code == ENOENT)
    }

    @Test(arguments: [([], EINVAL), (["/nonexistent/program"], ENOENT), (["/dev/null"], EACCES)])
    func reportsWhyAProgramCannotStart(command: [String], code: CInt) {
        let failure = #expect(throws: Spawn.Failure.self) { try self.run(command) }
        #expect(failure?.code == code)
    }
}
