import TestKit
import Testing

extension Integration {
    /// One server that is reachable at two addresses.
    @Suite struct AliasTests {
        /// The path to the address in use fails, while the other keeps working.
        @Test func aStreamGoesOnByTheOtherAddress() async throws {
            let echo = try await TestServer.echo()
            let setup = TunnelSetup(services: ["one": echo.port], hasProxy: true)
            try await TunnelPair.with(setup, waits: false) { pair in
                let first = try #require(pair.proxy)
                let second = try await FaultProxy.start(to: pair.linkPort)
                try pair.deployment.update { $0.clients[0].servers.append(second.address) }
                try await pair.startServer()
                try pair.startClient()
                try await pair.whenReady()
                // Both are known to lead to the same server once both were dialled.
                try await eventually("both addresses to have been dialled") {
                    let counts = (try await first.counts, try await second.counts)
                    return counts.0.connections > 0 && counts.1.connections > 0 ? true : nil
                }
                try await Task.sleep(for: .milliseconds(500))
                let stream = try await TestConnection.connect(port: try pair.forward("one"))
                try await stream.write("a")
                #expect(try await stream.readText(1) == "a")
                let link = try #require(try await pair.clientAdmin.status()["links"].items.first { $0["state"].text == "active" })
                let isFirst = link["addr"].text?.contains("\(first.port)") == true
                try await (isFirst ? first : second).pause()
                try await stream.write("b")
                #expect(try await stream.readText(1, within: .seconds(20)) == "b")
                await second.stop()
            }
            await echo.stop()
        }
    }
}
