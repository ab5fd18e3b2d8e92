import Glibc
import Testing

@testable import TestKit

/// Whether namespaces, mounts and cgroups can be created.
let isRoot = geteuid() == 0

/// Tests that create kernel resources run one at a time, because they would see each other's.
@Suite("Kernel faults", .serialized)
struct KernelFaults {}

func withFolder<Result>(_ body: (String) async throws -> Result) async throws -> Result {
    try await TemporaryFolder.with { try await body($0.path) }
}

/// Runs `body` with a child process and the path of its log.
func withProgram<Result>(
    _ command: [String], environment: [String: String] = [:], limits: ProcessLimits = ProcessLimits(),
    on host: TestHost = .loopback, _ body: (ChildProcess, String) async throws -> Result
) async throws -> Result {
    try await TemporaryFolder.with { folder in
        try await ChildProcess.start(
            command, name: "program", log: folder["log"], on: host, environment: environment, limits: limits
        )
        .use { try await body($0, folder["log"]) }
    }
}
