import TestKit
import Testing

extension Integration {
    /// `gotunnelctl move`: an operator chooses where new streams go.
    @Suite struct MoveTests {
        @Test func toAServerThatIsLinkedAndToOneThatIsNot() async throws {
            try await ServerGroup.with(GroupSetup(isHedging: false)) { group in
                let (active, standby, third) = try await group.roles()
                let old = try await CountedStream.open(2, port: group.forward)
                let arrivals = try await Newcomers.during(port: group.forward) { newcomers in
                    newcomers.mark()
                    for server in [standby, third, active] {
                        try await newcomers.more(10)
                        try await group.move(to: server)
                        let answers = try await group.whoAnswers()
                        if try await !group.hasHedged() { #expect(answers === server) }
                    }
                }
                arrivals.afterMark.expectAllServed(least: 30)
                #expect(try await old.finish() == [.whole, .whole])
                if try await group.hasHedged() { return }
                #expect(arrivals.afterMark.numbers == [1, 2, 3])
                // Existing streams are not moved.
                #expect(old.allSatisfy { $0.number == active.number })
                let log = try group.client.logLines
                #expect(log.count { $0.contains("moved new streams to the requested server") } == 3)
            }
        }

        /// Server names are persisted: after a restart the third one is found at its own address.
        @Test func toAServerThatIsKnownByName() async throws {
            try await ServerGroup.with(GroupSetup(advertises: true, isHedging: false)) { group in
                try await group.move(to: group.third())
                let file = try await eventually("a file that names all three") {
                    let file = try JSON(group.folder.read("state-client/servers.json"))
                    return file["announcers"].items.count == 3 ? file : nil
                }
                for (announcer, server) in zip(file["announcers"].items, group.servers) {
                    #expect(announcer["name"].text == server.name)
                    #expect(announcer["servers"][0]["addresses"] == .array([.string(server.address)]))
                }
                try await group.restartClient()
                try await group.whenReady()
                let third = try await group.third()
                let others = try await group.linked()
                try await group.move(to: third)
                let answers = try await group.whoAnswers()
                if try await !group.hasHedged() { #expect(answers === third) }
                for server in others { #expect(try await server.admin.status()["clients"].int == 1) }
            }
        }

        @Test func toAServerThatIsNotThere() async throws {
            try await ServerGroup.with(GroupSetup(isHedging: false)) { group in
                let (active, linked) = (try await group.active(), try await group.linked())
                let stream = try await CountedStream.open(port: group.forward)
                let arrivals = try await Newcomers.during(port: group.forward) { newcomers in
                    newcomers.mark()
                    #expect(try await active.admin.ctl("move", ServerGroup.clientName, "server-9").end == .exit(0))
                    let client = try group.client
                    try await eventually("a line about the server that is sought") {
                        client.logLines.contains { $0.contains("looking for the server to move to") && $0.contains("server-9") }
                    }
                    try await newcomers.more(50)
                }
                arrivals.afterMark.expectAllServed(least: 50)
                if try await !group.hasHedged() { #expect(arrivals.afterMark.numbers == [active.number]) }
                try await group.whenLinked(to: linked)
                #expect(try await stream.finish() == .whole)
                // A move that is possible takes effect, even while the client is still looking for another server.
                let standby = try await group.standby()
                try await group.move(to: standby)
                let answers = try await group.whoAnswers()
                if try await !group.hasHedged() { #expect(answers === standby) }
            }
        }

        /// A cluster member knows which servers exist and which of them have the client.
        @Test func inAClusterWrongPlacesAndNamesAreSaid() async throws {
            try await ServerGroup.with(GroupSetup(isCluster: true)) { group in
                try await group.agreement()
                let (third, linked) = (try await group.third(), try await group.linked())
                let names = linked.map(\.name)
                try await eventually("\(third.name) to know who has the client") {
                    let clients = try JSON(try await third.admin.request("/v1/clients").body)
                    return clients[0]["servers"].items.compactMap(\.text) == names
                }
                let elsewhere =
                    "worker-1 is linked to \(names.joined(separator: ", ")), not to this server: run the command there"
                let evicted = try await third.admin.ctl("evict", ServerGroup.clientName)
                let moved = try await third.admin.ctl("move", ServerGroup.clientName, names[0])
                for result in [evicted, moved] {
                    #expect(result.end == .exit(69) && result.errors.contains(elsewhere), "\(result)")
                }
                let unknown = try await linked[0].admin.ctl("move", ServerGroup.clientName, "server-9")
                let known = "there is no server named server-9; the servers are server-1, server-2, server-3"
                #expect(unknown.end == .exit(69) && unknown.errors.contains(known), "\(unknown)")
            }
        }

        @Test func ofAClientThatIsNotThere() async throws {
            try await ServerGroup.with(GroupSetup(servers: 2)) { group in
                let server = group.servers[0]
                let answer = try await server.admin.request(
                    "/v1/clients/nobody/move", method: "POST", body: "{\"peer\":\"server-2\"}")
                #expect(answer.status == 404 && answer.body.contains("no client named nobody is connected"), "\(answer)")
                let unknown = try await server.admin.ctl("move", "nobody", "server-2")
                #expect(unknown.end == .exit(69) && unknown.errorLines.count == 1, "\(unknown)")
                let wrong = try await server.admin.request(
                    "/v1/clients/\(ServerGroup.clientName)/move", method: "POST", body: "{\"peer\":\"no name\"}")
                #expect(wrong.status == 400, "\(wrong)")
                #expect(try await group.linked().count == 2)
            }
        }
    }
}
