import Testing
import TunnelTransport

extension Integration.LoadTests {
    @Test(
        "only the end with low_latency polls", .enabled(if: !CPUQuota.isSet, "nothing polls under a CPU quota"),
        arguments: [true, false])
    func polling(isTheServer: Bool) async throws {
        let echo = try PlainSocket.listen()
        let answering = Task { try await EchoThread.run(echo) }
        let setup = TunnelSetup(
            services: ["echo": echo.port], server: "low_latency: \(isTheServer)", client: "low_latency: \(!isTheServer)")
        try await TunnelPair.with(setup) { pair in
            let port = try pair.forward("echo")
            try await onThread {
                let socket = try PlainSocket.connect(port: port)
                defer { socket.close() }
                for _ in 0..<5_000 {
                    try socket.write([1])
                    _ = try socket.read(exactly: 1)
                }
            }
            for (admin, polls) in [(pair.serverAdmin, isTheServer), (pair.clientAdmin, !isTheServer)] {
                let turns = try #require(try await admin.metric("gotunnel_event_loop_idle_turns_total"))
                #expect((turns > 0) == polls)
            }
        }
        echo.interrupt()
        _ = try? await answering.value
        echo.close()
    }
}
