import TestKit
import Testing

#if canImport(Glibc)
import Glibc
#endif

extension Integration {
    /// Whatever happens to a server, new connections are served, and streams that do not depend on it lose no byte.
    @Suite struct ServerFailureTests {
        @Test func aKilledServerIsNotMissed() async throws {
            try await ServerGroup.with { group in
                let (active, standby, third) = try await group.roles()
                let lost = try await group.streams(3, at: active)
                try await group.move(to: standby)
                let kept = try await group.streams(3, at: standby)
                try await group.move(to: active)
                #expect(lost.allSatisfy { $0.number == active.number } && kept.allSatisfy { $0.number == standby.number })
                let arrivals = try await Newcomers.during(port: group.forward) { newcomers in
                    try await newcomers.more(20)
                    try active.signal(SIGKILL)
                    newcomers.mark()
                    try await newcomers.more(50)
                    try await group.whenLinked(to: [standby, third].sorted { $0.number < $1.number })
                    try await kept.goOn()
                    try await newcomers.more(20)
                }
                arrivals.afterMark.expectAllServed(least: 70)
                #expect(!arrivals.afterMark.numbers.contains(active.number))
                #expect(try await lost.finish() == [.reset, .reset, .reset])
                // After a restart it is a normal server again, and is needed once the second one is gone too.
                try await group.start([active])
                try await standby.kill()
                try await group.whenLinked(to: [active, third].sorted { $0.number < $1.number }, within: .seconds(40))
                #expect(try await kept.finish() == [.reset, .reset, .reset])
                #expect(try await [active.number, third.number].contains(group.whoAnswers().number))
            }
        }

        @Test(.long) func aServerThatIsStoppedAndGoesOn() async throws {
            try await ServerGroup.with { group in
                let (active, standby) = (try await group.active(), try await group.standby())
                let shaken = try await group.streams(3, at: active)
                try await group.move(to: standby)
                let kept = try await group.streams(3, at: standby)
                try await group.move(to: active)
                let arrivals = try await Newcomers.during(port: group.forward) { newcomers in
                    try await newcomers.more(20)
                    try active.signal(SIGSTOP)
                    newcomers.mark()
                    try await Task.sleep(for: .seconds(6))
                    try await kept.goOn()
                    try active.signal(SIGCONT)
                    try await newcomers.more(50)
                }
                arrivals.afterMark.expectAllServed(least: 100)
                #expect(try await kept.finish() == [.whole, .whole, .whole])
                // Resumed or reset, but never corrupted: that would throw.
                _ = try await shaken.finish()
                let accepted = try await group.clientAdmin.metric("gotunnel_hedged_opens_total{stage=\"accept\"}")
                #expect((accepted ?? 0) >= 1, "expected what the stopped server did not accept to be asked for elsewhere")
            }
        }

        @Test(.long) func linksThatAreResetTwentyTimes() async throws {
            try await ServerGroup.with(GroupSetup(servers: 2, hasProxies: true)) { group in
                let (active, standby) = (try await group.active(), try await group.standby())
                var streams = try await CountedStream.open(3, port: group.forward)
                try await group.move(to: standby)
                streams += try await CountedStream.open(3, port: group.forward)
                try await group.move(to: active)
                let all = streams
                let arrivals = try await Newcomers.during(port: group.forward) { newcomers in
                    newcomers.mark()
                    for turn in 0..<20 {
                        // Every fourth time both links at once.
                        try await Self.reset(turn % 4 == 3 ? [active, standby] : [turn % 4 == 2 ? standby : active], of: group)
                        try await newcomers.more(3)
                    }
                    try await all.goOn()
                }
                arrivals.afterMark.expectAllServed(least: 60)
                #expect(try await all.finish() == Array(repeating: .whole, count: 6))
                let (client, log) = (group.clientAdmin, try group.client.log)
                #expect(try await client.metric("gotunnel_session_resumes_total") == 25)
                #expect(log.split(separator: "\n").count { $0.contains("connected to server") } == 2)
            }
        }

        /// A worker loses its whole network for a while, so it cannot tell the servers that it has no other link left.
        @Test func streamsOutliveAnOutageOfAllLinks() async throws {
            let setup = GroupSetup(servers: 2, client: "resume_window: [500ms, 20s]", hasProxies: true)
            try await ServerGroup.with(setup) { group in
                let streams = try await CountedStream.open(3, port: group.forward)
                for server in group.servers { try await server.proxy?.refuse(true) }
                for server in group.servers { try await server.proxy?.breakAll(.reset) }
                try await Task.sleep(for: .seconds(3))
                for server in group.servers { try await server.proxy?.refuse(false) }
                #expect(try await streams.finish() == [.whole, .whole, .whole])
                try await eventually("both sessions to go on") {
                    try await group.clientAdmin.metric("gotunnel_session_resumes_total") == 2
                }
            }
        }

        /// The server cannot know that its client has other links, so it would wait longer than the client does.
        @Test func aServerIsToldOfASessionThatWasGivenUp() async throws {
            let client = "heartbeat_interval: 150ms\nheartbeat_timeout: 600ms\nresume_window: [500ms, 5m]"
            try await ServerGroup.with(GroupSetup(client: client)) { group in
                let (active, standby, third) = try await group.roles()
                let lost = try await group.streams(3, at: active)
                try active.signal(SIGSTOP)
                // A process stops only when one of its threads has taken the signal, so a stream that ends at once may end whole.
                for stream in lost { try await stream.whenReset() }
                #expect(try await lost.finish().allSatisfy { $0 == .reset })
                try await group.whenLinked(to: [standby, third].sorted { $0.number < $1.number })
                try active.signal(SIGCONT)
                try await eventually("the server to end its side", within: .seconds(20)) {
                    // Either by a new dial, or by the reply to one in flight, which gives a different reason.
                    try active.program.log.contains("client session ended")
                }
            }
        }

        /// Resets the links to these servers and waits until their sessions have resumed.
        private static func reset(_ servers: [GroupServer], of group: ServerGroup) async throws {
            let client = group.clientAdmin
            let before = try #require(try await client.status()["sessions"]["resumes"].int)
            for server in servers { try await server.proxy?.breakAll(.reset) }
            try await eventually("\(servers.count) sessions to be resumed after \(before)", within: .seconds(20)) {
                let sessions = try await client.status()["sessions"]
                return sessions["resumes"].int == before + servers.count && sessions["linked"].int == 2
            }
        }

        @Test func connectionsAreHeldWhileEveryServerIsGone() async throws {
            try await ServerGroup.with { group in
                let arrivals = try await Newcomers.during(port: group.forward, concurrencyLimit: .max) { newcomers in
                    try await newcomers.more(20)
                    for server in group.servers { try server.signal(SIGKILL) }
                    newcomers.mark()
                    let begin = ContinuousClock.now
                    for server in group.servers { _ = try await server.program.exit() }
                    // Connections are held for 5 s, and the servers must be back within that time too.
                    try await Task.sleep(until: begin + .milliseconds(1_500), clock: .continuous)
                    try await group.start(group.servers)
                    try await newcomers.more(80)
                }
                arrivals.afterMark.expectAllServed(least: 100)
                let held = try await group.clientAdmin.requiredMetric("gotunnel_held_opens_total")
                #expect(held >= 20, "expected the connections of that time to have been held, got \(held)")
                try await group.whenReady()
            }
        }

        @Test func aConnectionIsNotHeldForEver() async throws {
            try await ServerGroup.with(GroupSetup(servers: 2)) { group in
                for server in group.servers { try await server.kill() }
                try await eventually("a client without links") { try await group.linked().isEmpty }
                #expect(try await TestConnection.fate(port: group.forward, within: .seconds(30)) == .reset)
                let client = try group.client
                try await eventually("the reason in the client's log") {
                    let reasons = client.logLines.filter { $0.contains("stream refused") }
                    return reasons.contains { $0.contains("no server could be reached for 5 s") } ? true : nil
                }
                try await group.start(group.servers)
                try await group.whenReady(within: .seconds(40))
                let arrivals = try await Newcomers.during(port: group.forward) { newcomers in
                    newcomers.mark()
                    try await newcomers.more(20)
                }
                arrivals.afterMark.expectAllServed()
            }
        }

        /// A server that repeatedly answers late: streams that it does not accept in time are hedged to another.
        @Test func aServerThatStallsIsHedged() async throws {
            try await ServerGroup.with(GroupSetup(servers: 2, hasProxies: true)) { group in
                let kept = try await CountedStream.open(2, port: group.forward)
                let client = group.clientAdmin
                let series = "gotunnel_hedged_opens_total{stage=\"accept\"}"
                let arrivals = try await Newcomers.during(port: group.forward) { newcomers in
                    newcomers.mark()
                    for _ in 0..<3 {
                        try await newcomers.more(34)
                        let before = try await client.requiredMetric(series)
                        let stalled = try await group.active()
                        try await stalled.proxy?.pause()
                        try await Task.sleep(for: .seconds(1))
                        try await stalled.proxy?.heal()
                        try await eventually("hedged openings, more than \(before)") {
                            try await client.requiredMetric(series) > before
                        }
                        try await eventually("a link that is trusted again", within: .seconds(20)) {
                            ["active", "standby"].contains(try await group.link(to: stalled)["state"].text)
                        }
                    }
                }
                arrivals.afterMark.expectAllServed(least: 100)
                #expect(arrivals.afterMark.numbers == [1, 2])
                #expect(try await kept.finish() == [.whole, .whole])
                #expect(try await client.metric("gotunnel_session_resumes_total") == 0, "expected no link to have been given up")
            }
        }
    }
}
