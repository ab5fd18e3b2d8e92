import Foundation
import Testing

@testable import TestKit

@Suite("Commands")
struct CommandTests {
    private func call(_ script: String, within timeout: Duration = .seconds(30)) async -> CommandOutcome {
        await ProgramCaller().call(["sh", "-c", script], within: timeout)
    }

    @Test("a blocking command reads its input and throws the first line of standard error")
    func blocking() throws {
        #expect(try Command.run(["cat"], input: "some input") == "some input")
        let error = #expect(throws: TestError.self) { try Command.run(["sh", "-c", "echo no such thing >&2; exit 3"]) }
        #expect(error?.description.hasSuffix(": no such thing") == true)
    }

    @Test func outputIsComplete() async {
        #expect(await self.call("printf abc") == CommandOutcome(output: Array("abc".utf8)))
        #expect(await self.call("head -c 300000 /dev/zero").output.count == 300_000)
        #expect(await self.call("echo some; exit 3").output == Array("some\n".utf8))
    }

    @Test(arguments: [
        ("echo no such unit >&2; echo more >&2; exit 5", "no such unit"), ("exit 1", "ended with exit 1"),
        ("kill -9 $$", "ended with SIGKILL"), ("echo E1123 17:55 only this >&2; exit 1", "E1123 17:55 only this"),
        ("echo E1123 17:55 err=1 >&2; echo Unable to connect >&2; exit 1", "Unable to connect"),
    ])
    func failure(script: String, reason: String) async { #expect(await self.call(script).failure == reason) }

    @Test func aMissingProgramIsNamed() async {
        let outcome = await ProgramCaller().call(["/nonexistent/x"], within: .seconds(30))
        #expect(outcome.failure == "cannot run /nonexistent/x: No such file or directory")
    }

    @Test func aTimeoutIsReported() async {
        #expect(await self.call("sleep 1000", within: .milliseconds(200)).failure == "sh did not exit within 0.2 seconds")
    }

    @Test func cancellationKillsTheProcessGroup() async throws {
        try await TemporaryFolder.with { folder in
            let task = Task { await self.call("sleep 1000 & echo $! > \(folder["pid"]); wait", within: .seconds(1_000)) }
            let pid = try await eventually("a grandchild", within: .seconds(30)) { pid_t(folder.read("pid").dropLast()) }
            let start = try #require(ProcessTable.startTime(of: pid))
            task.cancel()
            #expect(await task.value.failure == "cancelled")
            try await eventually("its exit") { !ProcessTable.isRunning(pid, since: start) }
        }
    }

    @Test func aBackgroundProcessIsNotWaitedFor() async throws {
        let output = try await Command.output(of: ["sh", "-c", "sleep 60 & echo $!"])
        #expect(kill(try #require(pid_t(output.dropLast())), SIGKILL) == 0)
    }
}
