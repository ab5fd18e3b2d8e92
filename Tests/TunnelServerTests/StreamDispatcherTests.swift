import Testing
import TunnelWire

/// Nothing listens on port 2, and the server's own port serves as a target that accepts.
@Suite struct StreamDispatcherTests {
    @Test func aTargetThatRefusesIsSkipped() async throws {
        try await InProcessServer.run { host in
            try await host.configure("services: {api: {targets: ['127.0.0.1:2', '127.0.0.1:\(host.port)']}}")
            let client = try await host.connect("w1")
            for _ in 1...2 { #expect(try await client.refusal(of: "api") == nil) }
        }
    }

    @Test func eachRefusalHasItsCause() async throws {
        try await InProcessServer.run { host in
            try await host.configure("services: {api: {targets: ['127.0.0.1:2']}}")
            let client = try await host.connect("w1")
            #expect(try await client.refusal(of: "api")?.code == .connectionRefused)
            #expect(try await client.refusal(of: "other")?.code == .unknownDestination)
        }
    }
}
