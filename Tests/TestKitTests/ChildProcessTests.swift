import Foundation
import Testing

@testable import TestKit

@Suite("Child processes")
struct ChildProcessTests {
    @Test(
        "the exit status and time are recorded",
        arguments: [("exit 0", "exit 0"), ("exit 3", "exit 3"), ("kill -KILL $$", "SIGKILL"), ("kill -TERM $$", "SIGTERM")])
    func exits(script: String, end: String) async throws {
        try await withProgram(["sh", "-c", script]) { process, _ in
            #expect(try await process.exit(within: .seconds(30)).description == end)
            let endedAt = try #require(process.endedAt)
            #expect(endedAt >= process.startedAt)
            #expect(process.endedAt == endedAt)
        }
    }

    @Test("a stopped process counts as running")
    func stopped() async throws {
        try await withProgram(["sleep", "60"]) { process, _ in
            process.signal(SIGSTOP)
            #expect(process.isRunning && process.endedAt == nil && process.end == nil)
            await process.kill()
            #expect(process.end == .signal(SIGKILL))
        }
    }

    @Test("a process gets the added environment, the run's mark and its limits")
    func environment() async throws {
        let script = "echo $EXTRA $GOTUNNEL_CHAOS_RUN $PATH; ulimit -n"
        try await withProgram(["sh", "-c", script], environment: ["EXTRA": "word"], limits: ProcessLimits(openFiles: 77)) {
            process, _ in
            #expect(await process.waitForEnd(within: .seconds(30)))
            let path = ProcessInfo.processInfo.environment["PATH"] ?? ""
            #expect(process.log == "word \(RunMark.own.text) \(path)\n77\n")
        }
    }

    @Test("a process outlives the thread that started it")
    func outlivesThread() async throws {
        try await TemporaryFolder.with { folder in
            let started = MutexBox<ChildProcess?>(nil)
            let thread = Thread {
                let process = try? ChildProcess.start(["sh", "-c", "echo up; exec sleep 60"], name: "sleeper", in: folder)
                // The parent-death signal is armed once the program runs.
                while process?.isRunning == true, process?.output.isEmpty == true { usleep(1_000) }
                started.with { $0 = process }
            }
            thread.start()
            try await eventually("the thread to exit", within: .seconds(30)) { thread.isFinished }
            try await #require(started.with { $0 }).use { process in
                #expect(!(await process.waitForEnd(within: .milliseconds(200))))
            }
        }
    }

    @Test("a process that closes its inherited descriptors and execs is still running")
    func execs() async throws {
        try await withProgram(["sh", "-c", "exec <&- >&- 2>&-; exec sleep 60"]) { process, _ in
            try await eventually("the exec", within: .seconds(30)) {
                try String(contentsOfFile: "/proc/\(process.pid)/comm", encoding: .utf8) == "sleep\n"
            }
            #expect(process.isRunning)
            process.signal(SIGTERM)
            #expect(try await process.exit(within: .seconds(30)) == .signal(SIGTERM))
        }
    }

    @Test("processes with the same name append to the same files")
    func appends() async throws {
        try await TemporaryFolder.with { folder in
            for word in ["one", "two"] {
                let process = try ChildProcess.start(
                    ["sh", "-c", "echo \(word); echo not \(word) >&2"], name: "echo", in: folder)
                #expect(await process.waitForEnd(within: .seconds(30)))
            }
            #expect(folder.read("echo.out") == "one\ntwo\n" && folder.read("echo.log") == "not one\nnot two\n")
        }
    }

    @Test func limitsAreSetByPrlimit() {
        #expect(ProcessLimits().command.isEmpty)
        #expect(
            ProcessLimits(openFiles: 5, memory: 6, fileSize: 7).command
                == ["prlimit", "--nofile=5:5", "--as=6:6", "--fsize=7:7", "--"])
    }

    @Test(arguments: [(0, "exit 0"), (0x0100, "exit 1"), (11, "SIGSEGV"), (0x86, "SIGABRT"), (40, "signal 40")])
    func waitStatus(status: Int32, text: String) { #expect(ProcessEnd(status: status).description == text) }
}
