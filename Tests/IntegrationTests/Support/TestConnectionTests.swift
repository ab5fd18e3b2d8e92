import TestKit
import Testing

extension Integration {
    @Suite struct TestConnectionTests {
        /// The reset may arrive before the connect completes, or before the caller resumes.
        @Test func aResetAtOnceIsSeenAsAReset() async throws {
            let refuser = try await FaultProxy.start(to: 1)
            try await refuser.refuse(true)
            try await withThrowingDiscardingTaskGroup { group in
                for _ in 0..<8 {
                    group.addTask { () async throws in
                        for _ in sampled(0..<500) { #expect(try await TestConnection.fate(port: refuser.port) == .reset) }
                    }
                }
            }
            await refuser.stop()
        }
    }
}
