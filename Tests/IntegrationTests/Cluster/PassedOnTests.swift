import TestKit
import Testing

#if canImport(Glibc)
import Glibc
#endif

extension Integration.Cluster {
    /// The client's only server has no services of its own, so it relays streams to its peers.
    @Suite struct PassedOnTests {
        /// Removes the services from a server's configuration and reloads it.
        /// - Returns: the previous configuration.
        @discardableResult
        private static func withdrawServices(of server: GroupServer, in group: ServerGroup) async throws -> String {
            let file = "server-\(server.number).yaml"
            let text = group.folder.read(file)
            let without = text.replacing(/\ \ services:\n(\ {4}.*\n)+/, with: "")
            guard text != without else { throw TestError("expected services in \(text)") }
            try await Self.reload(server, with: without, in: group)
            return text
        }

        private static func reload(_ server: GroupServer, with text: String, in group: ServerGroup) async throws {
            try group.folder.write("server-\(server.number).yaml", text)
            let result = try await server.admin.ctl("reload")
            guard result.end == .exit(0) else { throw TestError("expected the reload to succeed, got \(result)") }
        }

        @Test func aReloadEndsWhatTheServerItselfServesAndNothingElse() async throws {
            try await ServerGroup.with(RelayTests.setup) { group in
                try await group.agreement()
                let near = group.servers[1]
                try await Self.withdrawServices(of: near, in: group)
                try await eventually("another server to answer") { try await group.whoAnswers() !== near }
                let stream = try await CountedStream.open(port: group.forward)
                try group.folder.write("server-2.yaml", group.folder.read("server-2.yaml") + "  log_level: debug\n")
                #expect(try await near.admin.ctl("reload").end == .exit(0))
                try await stream.goesOn()
                let far = group.servers[stream.number - 1]
                try await Self.withdrawServices(of: far, in: group)
                try await stream.whenReset()
            }
        }

        /// The first server that is tried has just stopped, and this has not been detected yet.
        @Test func aSilentServerIsNotWaitedFor() async throws {
            try await ServerGroup.with(RelayTests.setup) { group in
                try await group.agreement()
                try await Self.withdrawServices(of: group.servers[1], in: group)
                // The client's server knows that there are two only after both have answered.
                let first = try await Self.withdrawServices(of: group.servers[0], in: group)
                try await eventually("server-3 to answer") { try await group.whoAnswers() === group.servers[2] }
                try await Self.reload(group.servers[0], with: first, in: group)
                try await eventually("server-1 to answer") { try await group.whoAnswers() === group.servers[0] }
                try group.servers[0].signal(SIGSTOP)
                #expect(try await NamedBackend.ask(port: group.forward) == 3)
                try group.servers[0].signal(SIGCONT)
            }
        }
    }
}
