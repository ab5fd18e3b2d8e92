import TestKit
import Testing

extension Integration {
    /// One server's backend is down, so streams go to the others.
    @Suite struct ServiceHealthTests {
        @Test func aServerWhoseBackendIsDownIsAvoidedOnceItSaysSo() async throws {
            try await ServerGroup.with { group in
                let (active, standby) = (try await group.active(), try await group.standby())
                let old = try await group.streams(2, at: active)
                try await group.move(to: standby)
                let others = try await group.streams(2, at: standby)
                try await group.move(to: active)
                let arrivals = try await Newcomers.during(port: group.forward) { newcomers in
                    newcomers.mark()
                    try await newcomers.more(10)
                    try await newcomers.between { await active.backend.stop() }
                    try await eventually("\(active.name) to say that its backend is down") {
                        try await active.admin.status()["services"][0]["healthy"].bool == false
                    }
                    try await newcomers.more(30)
                }
                arrivals.afterMark.expectAllServed(least: 40)
                try await (old + others).goOn()
                let refused = "gotunnel_stream_refusals_total{code=\"unhealthy\"}"
                let before = try await active.admin.requiredMetric(refused)
                let later = try await Newcomers.during(port: group.forward) { newcomers in
                    newcomers.mark()
                    try await newcomers.more(30)
                }
                later.afterMark.expectAllServed(least: 30)
                #expect(!later.afterMark.numbers.contains(active.number))
                #expect(
                    try await active.admin.requiredMetric(refused) == before, "expected \(active.name) not to be asked at all")
                // One server with a healthy backend is enough.
                #expect(try await group.clientAdmin.status()["forwards"][0]["healthy"].bool == true)
                try await active.backend.startAgain()
                try await eventually("the backend to be found well again") {
                    try await active.admin.status()["services"][0]["healthy"].bool == true
                }
                try await standby.kill()
                #expect(try await group.whoAnswers() !== standby)
                #expect(try await old.finish() == [.whole, .whole])
                #expect(try await others.finish() == [.reset, .reset])
            }
        }

        /// Servers outside a cluster do not relay, so the client has to find the one that has the service.
        @Test func aClientWithOneLinkFindsTheServerWhoseBackendIsUp() async throws {
            try await ServerGroup.with(GroupSetup(client: "links: 1", links: 1)) { group in
                for _ in 0..<2 {
                    let active = try await group.active()
                    await active.backend.stop()
                    let next = try await eventually("another server to answer", within: .seconds(30)) {
                        try await group.whoAnswers()
                    }
                    #expect(next !== active)
                }
            }
        }

        /// Until the failure is detected, each refused stream is retried at the other server immediately.
        @Test func aRefusalMovesOnAtOnce() async throws {
            let setup = GroupSetup(servers: 2, service: "health: {type: tcp, interval: 1h}", isHedging: false)
            try await ServerGroup.with(setup) { group in
                let (active, standby) = (try await group.active(), try await group.standby())
                let old = try await group.streams(2, at: active)
                await active.backend.stop()
                let arrivals = try await Newcomers.during(port: group.forward) { newcomers in
                    newcomers.mark()
                    try await newcomers.more(30)
                }
                arrivals.afterMark.expectAllServed(least: 30)
                #expect(arrivals.afterMark.numbers == [standby.number])
                #expect(try await group.clientAdmin.requiredMetric("gotunnel_failovers_total") >= 1)
                #expect(try await active.admin.requiredMetric("gotunnel_stream_refusals_total{code=\"connection_refused\"}") >= 1)
                #expect(try await old.finish() == [.whole, .whole])
            }
        }

        @Test func aBackendThatIsDownEverywhereIsSaid() async throws {
            try await ServerGroup.with(GroupSetup(servers: 2)) { group in
                for server in group.servers { await server.backend.stop() }
                let forward = try await eventually("a forward that is not healthy") {
                    let forward = try await group.clientAdmin.status()["forwards"][0]
                    return forward["healthy"].bool == false ? forward : nil
                }
                #expect(forward["reason"].text == "the server reports that the service is down")
                #expect(try await TestConnection.fate(port: group.forward) == .reset)
                try await group.servers[1].backend.startAgain()
                try await group.whenReady()
                #expect(try await group.whoAnswers() === group.servers[1])
            }
        }
    }
}
