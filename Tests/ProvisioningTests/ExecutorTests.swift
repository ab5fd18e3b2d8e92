import Glibc
import Provisioning
import TestKit
import Testing

@Suite struct ExecutorTests {
    private final class Recorder: SetupConsole {
        var outcomes: [Outcome] = []

        func begin(_ summary: String) {}
        func report(_ summary: String, _ outcome: Outcome) { outcomes.append(outcome) }
        func show(_ details: String) {}
        func confirm(_ question: String) throws { throw SetupError(.temporary, "cancelled") }
    }

    private let machine = Machine(hostName: "c1", usesSystemd: false)

    @discardableResult
    private func run(_ steps: Step..., isDryRun: Bool = false) async throws -> [Outcome] {
        let recorder = Recorder()
        var executor = Executor(machine: machine, isDryRun: isDryRun, console: recorder)
        try await executor.run(steps)
        return recorder.outcomes
    }

    @Test func aFileIsWrittenOnceAndReplacedOnlyOnRequest() async throws {
        try await TemporaryFolder.with { folder in
            func write(_ text: String, _ conflict: Step.Conflict) -> Step {
                .file(folder["a/b"], contents: text, mode: 0o640, ifDifferent: conflict)
            }
            let outcomes = try await run(write("1", .keep), write("1", .replace), write("2", .keep))
            #expect(outcomes == [.done, .unchanged, .skipped("kept the existing file")] && folder.read("a/b") == "1")
            #expect(try ["a", "a/b"].map { try TemporaryFolder.mode(of: folder[$0]) } == [0o755, 0o640])
            try await run(write("2", .replace))
            #expect(folder.read("a/b") == "2")
        }
    }

    @Test func aDryRunAndARefusalChangeNothing() async throws {
        try await TemporaryFolder.with { folder in
            let path = try folder.write("old", "mine")
            let question = Step.confirm(question: "Sure?", details: "")
            let outcomes = try await run(
                question, .file(folder["a/b"], contents: "", mode: 0o600, ifDifferent: .keep), .markedLine("x", in: path),
                .save(path), .remove(path), .task("fail") { throw TestError("ran") }, isDryRun: true)
            #expect(outcomes == Array(repeating: .planned, count: 5))
            await #expect(throws: SetupError.self) { try await run(question, .remove(path)) }
            #expect(folder.read("old") == "mine" && !folder.has("a"))
        }
    }

    @Test func rollingBackRestoresFilesAndRemovesDirectories() async throws {
        try await TemporaryFolder.with { folder in
            try folder.write("old", "mine")
            var executor = Executor(machine: machine, isDryRun: false, console: nil)
            try await executor.run(
                ["old", "a/b/c"].map { .file(folder[$0], contents: "new", mode: 0o600, ifDifferent: .replace) })
            try executor.rollBack()
            #expect(folder.read("old") == "mine" && !folder.has("a"))
        }
    }

    @Test func aRollbackRestoresTheModeWithTheContents() async throws {
        try await TemporaryFolder.with { folder in
            let path = try folder.write("secret", "mine", mode: 0o600)
            var executor = Executor(machine: managed, isDryRun: false, console: nil)
            try await executor.run([.file(path, contents: "public", mode: 0o644, ifDifferent: .replace)])
            try executor.rollBack()
            #expect(folder.read("secret") == "mine")
            #expect(try TemporaryFolder.mode(of: path) == 0o600)
        }
    }

    /// In a process of its own, because the disposition of SIGCHLD is process-wide.
    @Test func aLostExitStatusIsNotSuccess() async {
        await #expect(processExitsWith: .success) {
            signal(SIGCHLD, SIG_IGN)
            let error = await #expect(throws: SetupError.self) { try await Subprocess.run(["false"]) }
            exit(error?.description.hasPrefix("cannot get the exit status of false") == true ? 0 : 1)
        }
    }

    @Test func theMarkedLineIsTheOnlyOneThatChanges() async throws {
        try await TemporaryFolder.with { folder in
            let path = try folder.write("hosts", "127.0.0.1 localhost\r\n\n10.0.0.1 api")
            let outcomes = try await run(
                .markedLine("1 api", in: path), .markedLine("2 api", in: path), .markedLine("2 api", in: path))
            #expect(outcomes == [.done, .done, .unchanged])
            #expect(folder.read("hosts") == "127.0.0.1 localhost\r\n\n10.0.0.1 api\n2 api # added by gotunnelctl\n")
            try await run(.markedLine(nil, in: path))
            #expect(folder.read("hosts") == "127.0.0.1 localhost\r\n\n10.0.0.1 api\n")
        }
    }

    @Test func savingKeepsEarlierCopies() async throws {
        try await TemporaryFolder.with { folder in
            for text in ["1", "2"] { try await run(.save(folder.write("c", text))) }
            #expect(folder.read("c.saved") == "1" && folder.read("c.saved.2") == "2" && !folder.has("c"))
        }
    }

    @Test func aFailedStartIsExplainedByTheLastLineBeforeTheExit() {
        let log = "started\ncannot listen\ngotunnel-server.service: Main process exited, code=exited, status=69\nstarted\n"
        #expect(ServiceJournal.lastFailure(in: log) == "cannot listen")
        #expect(ServiceJournal.lastFailure(in: "started\n") == nil)
    }

    @Test func aTimeoutNamesTheObstacle() async {
        let error = await #expect(throws: SetupError.self) { try await run(.wait("it works", timeout: .zero) { "no route" }) }
        #expect(error?.kind == .temporary && error?.description.contains("waiting until it works: no route") == true)
    }
}
