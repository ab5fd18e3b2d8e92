import ClusterRecords
import Enrolment
import Glibc
import TestKit
import Testing

extension Integration.Engines {
    /// What every cluster engine must do. Each test takes one cluster through several steps, because starting one is costly.
    @Suite struct ConformanceTests {
        @Test(arguments: Topology.Engine.allCases) func leadership(_ engine: Topology.Engine) async throws {
            try await ServerGroup.with(GroupSetup(engine: engine)) { group in
                let first = try await group.agreement()
                let second = try await group.failOver()
                #expect(second.term > first.term && second.id == first.id)
                try await Self.aPausedLeaderIsReplacedAndFollows(group)
                try await Self.leadershipIsTransferred(group)
                try await Self.drainsTakeTurns(group)
                let last = try await group.agreement()
                try await group.crashAndRestartServers()
                #expect(try await group.agreement(least: last.term + 1, within: ServerGroup.engineTimeout).id == first.id)
                Self.expectOneLeaderPerTerm(group)
            }
        }

        @Test(arguments: Topology.Engine.allCases) func dynamicPorts(_ engine: Topology.Engine) async throws {
            try await ServerGroup.with(GroupSetup(engine: engine)) { group in
                // Three servers ask at the same time.
                for (name, server) in zip(["a", "b", "c"], group.servers) {
                    try await group.runWorker(name, at: server, ports: 4)
                }
                let first = try await group.assignments(13)
                try await group.expectTraffic(through: first)
                var tokens: [FencingToken] = []
                for exposure in first.keys { tokens.append(try await group.fencingToken(of: exposure)) }
                var highest = try #require(tokens.max())

                // After each event the known ports are unchanged, and one more is assigned under a higher token.
                var (known, ports) = (first, 4)
                func expectKept(after event: String) async throws {
                    ports += 1
                    try await group.runWorker("a", at: group.servers[0], ports: ports)
                    let now = try await group.assignments(known.count + 1)
                    let token = try await group.fencingToken(of: "a/p\(ports)")
                    #expect(now.includes(known), "after \(event): \(known) became \(now)")
                    #expect(token > highest, "after \(event)")
                    (known, highest) = (now, token)
                }

                await group.deployment.kill("b")
                try await group.runWorker("b", at: group.servers[2], ports: 4)
                try await expectKept(after: "a client came back at another server")
                try await group.failOver()
                try await expectKept(after: "a failover")
                try await group.deployment.upgrade(try await group.agreement().leader.name)
                try await expectKept(after: "an upgrade of the leader")
                try await group.crashAndRestartServers()
                try await expectKept(after: "a crash of all servers")
                try await group.expectTraffic(through: known)
            }
        }

        @Test(arguments: Topology.Engine.allCases) func settingsAndRotation(_ engine: Topology.Engine) async throws {
            try await ServerGroup.with(GroupSetup(engine: engine)) { group in
                try await group.agreement()
                // More than one transaction holds.
                let text = "clients:\n" + (0..<1_000).map { "  w\($0): {services: []}\n" }.joined() + "  \"*\": {}\n"
                let file = try group.folder.write("settings.yaml", text)
                let names = group.servers.map(\.name).joined(separator: ", ")
                #expect(
                    try await group.servers[0].admin.ctl("settings", "apply", file).output.hasSuffix("confirmed by \(names)\n"))
                let rotated = try await group.servers[1].admin.ctl("cluster", "rotate-secret")
                #expect(rotated.output.hasPrefix("the cluster secret is replaced on \(names)\n"), "\(rotated)")
                #expect(rotated.output.contains("does not end a removed server's access to etcd") == (engine == .etcd))
                try await group.crashAndRestartServers()
                try await group.agreement(within: ServerGroup.engineTimeout)
                for server in group.servers { #expect(try await server.admin.ctl("settings", "show").output.hasSuffix(text)) }
            }
        }

        @Test(arguments: Topology.Engine.allCases) func enrolment(_ engine: Topology.Engine) async throws {
            try await ServerGroup.with(GroupSetup(engine: engine)) { group in
                let leader = try await group.agreement().leader
                let (follower, absent) = (group.others(than: leader)[0], group.others(than: leader)[1])
                let once = try await group.invite("once-*", at: follower)
                let winners = try await Self.race(for: once, as: "once", group)
                try #require(winners.count == 1, "\(winners)")
                let worker = winners[0]
                let others = try await Self.race(for: try await group.invite("many-*", uses: 3, at: leader), as: "many", group)
                #expect(others.count == 3)
                try await group.expectEnrolled([worker] + others)

                // Neither the uses nor the credentials depend on the leader that wrote them.
                try await group.failOver()
                #expect(try await Self.race(for: once, as: "once-more", group).isEmpty)
                try await group.join(once, as: worker, at: absent)
                try await group.startEnrolled(worker)
                try await group.deployment.waitForLinks(of: worker, count: 3)

                try await absent.kill()
                _ = try await group.deployment.admin(follower.name, timeout: ServerGroup.engineTimeout).revoke(worker)
                try await eventually("\(worker) to lose its links") { await group.deployment.linkedServers(of: worker).isEmpty }
                try await group.start([absent])
                try await group.expectEnrolled(others)
                try await group.expectRefused(worker)
                try await group.startEnrolled(others[0])
                try await group.deployment.waitForLinks(of: others[0], count: 3)
            }
        }

        /// Joins under six names at once, two at each server, and returns those that were admitted.
        private static func race(for invitation: Invitation, as prefix: String, _ group: ServerGroup) async throws -> [String] {
            try await withThrowingTaskGroup(of: String?.self) { joins in
                for (index, server) in (group.servers + group.servers).enumerated() {
                    let name = "\(prefix)-\(index)"
                    joins.addTask {
                        do {
                            try await group.join(invitation, as: name, at: server)
                            return name
                        } catch let error as EnrolmentError where error.description.contains("has already been used") {
                            return nil
                        }
                    }
                }
                return try await joins.reduce(into: []) { names, name in names += name.map { [$0] } ?? [] }
            }
        }

        private static func aPausedLeaderIsReplacedAndFollows(_ group: ServerGroup) async throws {
            let old = try await group.agreement()
            try old.leader.signal(SIGSTOP)
            let others = group.others(than: old.leader)
            let new = try await group.agreement(of: others, least: old.term + 1, within: ServerGroup.engineTimeout)
            try old.leader.signal(SIGCONT)
            try await group.agreement(least: new.term)
        }

        private static func leadershipIsTransferred(_ group: ServerGroup) async throws {
            let old = try await group.agreement()
            let followers = group.others(than: old.leader)
            let named = try await followers[0].admin.ctl("cluster", "transfer", followers[1].name)
            #expect(named.end == .exit(0), "\(named)")
            let new = try await group.agreement(least: old.term + 1)
            #expect(new.leader === followers[1])

            let unknown = try await followers[0].admin.ctl("cluster", "transfer", "server-9")
            #expect(unknown.end != .exit(0) && unknown.errorLines.count == 1 && unknown.errors.contains("server-9"), "\(unknown)")
            #expect(try await group.agreement() == new)

            let any = try await new.leader.admin.ctl("cluster", "transfer")
            #expect(any.end == .exit(0), "\(any)")
            #expect(try await group.agreement(least: new.term + 1).leader !== new.leader)
        }

        /// The leader drains first, so its turn has to outlive its leadership. The second server dies during its turn.
        private static func drainsTakeTurns(_ group: ServerGroup) async throws {
            let leader = try await group.agreement().leader
            #expect(try await leader.admin.ctl("drain", "--wait").end == .exit(0))
            #expect(try await group.agreement().leader !== leader)
            let waiting = group.others(than: leader)
            let drains = waiting.map { server in Task { try await server.admin.ctl("drain", "--wait", within: .seconds(120)) } }
            try await self.expectDraining([leader], of: group.servers)

            #expect(try await leader.admin.ctl("undrain").end == .exit(0))
            let second = try await eventually("the next drain", within: ServerGroup.engineTimeout) {
                try await self.draining(waiting).first
            }
            try await self.expectDraining([second], of: group.servers)

            try await second.kill()
            let third = group.others(than: leader, second)[0]
            for (server, drain) in zip(waiting, drains) {
                let result = try await drain.value
                if server === third { #expect(result.end == .exit(0), "\(result)") }
            }
            #expect(try await third.admin.ctl("undrain").end == .exit(0))
            try await group.start([second])
        }

        private static func draining(_ servers: [GroupServer]) async throws -> [GroupServer] {
            try await servers.asyncFilter { try await $0.admin.status()["draining"].bool == true }
        }

        /// Watches for two seconds, in which the waiting servers ask again several times.
        private static func expectDraining(_ expected: [GroupServer], of servers: [GroupServer]) async throws {
            for _ in 0..<10 {
                try await Task.sleep(for: .milliseconds(200))
                #expect(try await self.draining(servers).map(\.name) == expected.map(\.name))
            }
        }

        private static func expectOneLeaderPerTerm(_ group: ServerGroup) {
            let terms = group.servers.flatMap { server in
                Set(group.deployment.log(of: server.name).matches(of: /role=leader .*term=(\d+)/).map { String($0.1) })
            }
            #expect(terms.count >= 6 && Set(terms).count == terms.count, "the terms of all leaders: \(terms)")
        }
    }
}
