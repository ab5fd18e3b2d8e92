import TestKit
import Testing

#if canImport(Glibc)
import Glibc
#endif

extension Integration.Cluster {
    /// The startup messages of clusters of one and two servers, and the behavior that they describe.
    @Suite struct QuorumTests {
        @Test func oneServerGivesOutPorts() async throws {
            let setup = GroupSetup(servers: 1, hasExposure: true, hasPicked: true, isCluster: true, links: 1)
            try await ServerGroup.with(setup) { group in
                let server = group.servers[0]
                let starts = try server.program.logLines.filter { $0.contains("cluster of one") }
                #expect(starts.count == 1 && starts[0].contains("NOTICE"), "\(starts)")
                #expect(
                    starts.allSatisfy {
                        $0.contains("this server is a single point of failure") && $0.contains("mend=\"add peers\"")
                    })
                let agreement = try await group.agreement(voters: [server])
                let port = try await group.pickedPort()
                try await group.whenMapped([group.mapped, port])
                try await server.kill()
                try await group.start([server])
                try await group.agreement(voters: [server], least: agreement.term + 1)
                #expect(try await group.pickedPort() == port)
                try await group.whenMapped([group.mapped, port])
            }
        }

        /// Without a `cluster` section a server is its own leader and does not log that.
        @Test func aSingleServerGivesOutPorts() async throws {
            let setup = GroupSetup(servers: 1, hasExposure: true, hasPicked: true, links: 1)
            try await ServerGroup.with(setup) { group in
                let server = group.servers[0]
                let port = try await group.pickedPort()
                try await group.whenMapped([group.mapped, port])
                let status = try await server.admin.status()
                #expect(status["role"].text == "single" && status["leader"] == .null && status["voters"].items.isEmpty)
                #expect(
                    try await server.admin.ctl("leader").output
                        == "server-1 is a single server: it has no peers and needs no leader\n")
                let result = try await server.admin.ctl("cluster", "add", "server-2")
                #expect(result.end != .exit(0) && result.errorLines.count == 1, "\(result)")
                #expect(result.errors.contains("this is a single server: configure server.cluster first"), "\(result)")
                #expect(try !server.program.log.contains("leadership"))
                try await server.kill()
                try await group.start([server])
                #expect(try await group.pickedPort() == port)
                // Its name defaults to the host name, which can change.
                try await server.kill()
                let file = group.folder.read("server-1.yaml")
                try group.folder.write("server-1.yaml", file.replacingOccurrences(of: "name: server-1", with: "name: renamed"))
                try await group.start([server])
                #expect(try await server.admin.status()["name"].text == "renamed")
                #expect(try await group.pickedPort() == port)
            }
        }

        @Test(.long) func twoServersAgreeOnNothingNewAlone() async throws {
            let setup = GroupSetup(servers: 2, hasExposure: true, hasPicked: true, isCluster: true)
            try await ServerGroup.with(setup) { group in
                let agreement = try await group.agreement(voters: group.servers)
                for server in group.servers {
                    let starts = try server.program.logLines.filter { $0.contains("cluster of two") }
                    #expect(starts.count == 1 && starts[0].contains("WARNING"), "\(starts)")
                    for part in [
                        "there is no majority while either server is down", "new mapped ports while one is down",
                        "known mapped ports",
                    ] {
                        #expect(starts.allSatisfy { $0.contains(part) }, "\(starts)")
                    }
                }
                let port = try await group.pickedPort()
                try await group.whenMapped([group.mapped, port])
                let survivor = group.others(than: agreement.leader)[0]
                let kept = try await group.streams(2, at: survivor)
                try await agreement.leader.kill()
                try await eventually("no leader at \(survivor.name)", within: .seconds(20)) {
                    let status = try await survivor.admin.status()
                    return status["leader"] == .null && ["follower", "candidate"].contains(status["role"].text)
                }
                try await Self.expectTraffic(at: survivor, port, group)
                try await Self.expectNothingNew(at: survivor, group)
                try await Self.expectTraffic(at: survivor, port, group)
                try await kept.goOn()
                try await group.start([agreement.leader])
                try await group.agreement(voters: group.servers, least: agreement.term + 1)
                try await eventually("the port that was waited for", within: .seconds(30)) {
                    let late = try await group.exposure("late", at: survivor)["port"].int
                    return late.map { group.pickable.contains($0) && $0 != port } ?? false
                }
                #expect(try await group.pickedPort() == port)
                #expect(try await kept.finish() == [.whole, .whole])
            }
        }

        private static func expectTraffic(at survivor: GroupServer, _ port: Int, _ group: ServerGroup) async throws {
            #expect(try await group.whoAnswers() === survivor)
            try await group.whenMapped([group.mapped, port], at: [survivor])
        }

        /// A new exposure waits and reports why; an operator is told as well.
        private static func expectNothingNew(at survivor: GroupServer, _ group: ServerGroup) async throws {
            var setup = group.setup
            setup.exposures = [.init(name: "late", target: "127.0.0.1:\(group.exposed.port)")]
            try group.writeClient(setup)
            #expect(try await group.clientAdmin.ctl("reload").end == .exit(0))
            let waits = "waiting for the cluster leader to assign a port"
            try await eventually("the client to say what it waits for", within: .seconds(20)) {
                let row = try await group.clientAdmin.status()["exposures"].items.first { $0["name"].text == "late" } ?? .null
                guard row["reason"].text == "\(survivor.name): \(waits)", row["port"].int == nil else {
                    throw TestError("\(row)")
                }
                return true
            }
            let row = try await group.exposure("late", at: survivor)
            #expect(row["healthy"].bool == false && row["reason"].text == waits, "\(row)")
            let result = try await survivor.admin.ctl("cluster", "remove", "server-1")
            #expect(result.end == .exit(75) && result.errorLines.count == 1, "\(result)")
            #expect(result.errors.contains("no leader has answered within 15 s"), "\(result)")
            #expect(try await group.exposure("late", at: survivor)["port"].int == nil)
        }
    }
}
