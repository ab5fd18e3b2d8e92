import Testing
import TunnelWire

@testable import TunnelServer

@Suite struct AccessEnforcerTests {
    @Test func aNewPolicyHoldsForOpenSessionsWhenTheChangeReturns() async throws {
        try await InProcessServer.run { host in
            let services = "services: {api: {targets: ['127.0.0.1:\(host.port)']}}"
            try await host.configure(services)
            let clients = [try await host.connect("w1"), try await host.connect("w2")]
            for client in clients { #expect(try await client.refusal(of: "api") == nil) }
            try await host.configure("\(services), clients: {w1: {services: []}}")
            let remaining = await host.server.loops.map { loop in ["w1", "w2"].map { loop.sessions.all(named: $0).count } }
            #expect(remaining == [[1, 0]])
            #expect(try await clients[0].refusal(of: "api")?.code == .forbidden)
        }
    }
}
