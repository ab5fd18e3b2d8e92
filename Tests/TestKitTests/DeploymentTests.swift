import Glibc
import Testing

@testable import TestKit

/// Uses helper processes only. The integration tests and the chaos scenarios cover servers and clients.
@Suite("Deployments")
struct DeploymentTests {
    private func withSleeper(_ body: (Deployment) async throws -> Void) async throws {
        try await TemporaryFolder.with { folder in
            try await Deployment(Topology(directory: folder.path), programs: folder.path).use { deployment in
                deployment.define("sleeper", command: ["sleep", "600"])
                try deployment.start("sleeper")
                try await body(deployment)
            }
        }
    }

    @Test("an exit is expected only if the test ordered it while the process was running")
    func records() async throws {
        try await self.withSleeper { deployment in
            try await deployment.restart("sleeper")
            await deployment.kill("sleeper")
            try deployment.start("sleeper")
            deployment.signal("sleeper", SIGKILL)
            _ = try await deployment.process("sleeper")?.exit()
            await deployment.kill("sleeper")
            try deployment.start("sleeper")
            let records = deployment.processRecords()
            #expect(records.map(\.end) == ["SIGTERM", "SIGKILL", "SIGKILL", nil])
            #expect(records.map(\.wasExpected) == [true, true, false, false])
            #expect(records.last?.pid == deployment.pid("sleeper"))
        }
    }

    @Test("a cancelled task still shuts its deployment down, stopped processes included")
    func cancellation() async throws {
        let sleeper = MutexBox<ChildProcess?>(nil)
        let task = Task {
            try await self.withSleeper { deployment in
                deployment.signal("sleeper", SIGSTOP)
                sleeper.with { $0 = deployment.process("sleeper") }
                try await Task.sleep(for: .seconds(600))
            }
        }
        let process = try await eventually("the helper", within: .seconds(30)) { sleeper.with { $0 } }
        task.cancel()
        await #expect(throws: CancellationError.self) { try await task.value }
        #expect(!process.isRunning)
    }
}
