import Foundation
import TestKit
import Testing

extension Integration.Cluster {
    /// A mapped port is never reassigned to another client, and never takes a port that a controller needs.
    @Suite struct PortSafetyTests {
        @Test func aFixedPortWaitsForItsClient() async throws {
            try await ServerGroup.with(GroupSetup(client: "links: 1", hasExposure: true, isCluster: true, links: 1), waits: false)
            { group in
                for server in group.servers { try Self.edit(server, group, "clients: [worker-1]", "clients: [\"worker-*\"]") }
                let (first, late, port) = (group.servers[0], group.servers[2], group.mapped)
                try await group.start([first])
                try group.startClient()
                try await group.whenMapped([port], at: [first])
                let inUse = try await first.admin.ctl("release", "\(port)")
                #expect(inUse.end == .exit(69) && inUse.errorLines.count == 1, "\(inUse)")
                let file = "\(first.state)/port-reservations.json"
                try await eventually("the reservation on disk") { group.folder.read(file).contains("\(port)") }
                await (try group.client).stop()
                try await first.kill()

                // One server knows it only from its disk, the others only from that server.
                try await group.start(group.servers)
                try await eventually("the reservation at \(late.name)", within: .seconds(30)) {
                    group.folder.read("\(late.state)/port-reservations.json").contains("\(port)")
                }
                try await Self.withRival(at: late, group) { rival in
                    try await eventually("the rival to be refused", within: .seconds(30)) {
                        try await rival.status()["exposures"][0]["reason"].text?.contains("reserved for client worker-1") == true
                    }
                    try group.startClient()
                    try await group.whenMapped([port])
                    await (try group.client).stop()
                    try await eventually("the release", within: .seconds(60), every: .milliseconds(200)) {
                        try await first.admin.ctl("release", "\(port)").output
                            == "port \(port) is no longer reserved for worker-1\n"
                    }
                    for server in group.servers {
                        try await eventually("the rival at \(server.name)", within: .seconds(30)) {
                            try await NamedBackend.ask(host: server.bind, port: port) == late.number
                        }
                    }
                }
            }
        }

        @Test func aServerDoesNotListenOnThePortOfItsOwnService() async throws {
            let setup = GroupSetup(servers: 2, client: "links: 1", hasExposure: true, isCluster: true, links: 1)
            try await ServerGroup.with(setup) { group in
                let port = group.mapped
                try await group.whenMapped([port])
                #expect(try group.servers[0].program.log.contains("no range of mapped ports is set"))
                // The other server grants the port because it has no such service.
                let server = group.others(than: try await group.active())[0]
                try Self.edit(server, group, "  services:\n", "  services:\n    db: {targets: [\"127.0.0.9:\(port)\"]}\n")
                #expect(try await server.admin.ctl("reload").end == .exit(0))
                try await eventually("the reason at \(server.name)") {
                    try await group.exposure("web", at: server)["reason"].text?.contains("is a port of service db") == true
                }
                try await eventually("the port to be closed") { (try? await group.isMapped(at: server)) == nil }
                try await group.whenMapped([port], at: group.others(than: server))

                try Self.edit(server, group, "exposures: {", "exposures: {ports: [\"\(port)\"], ")
                #expect(try await server.admin.ctl("reload").end == .exit(0))
                try await group.whenMapped([port])
            }
        }

        /// - Parameter joins: whether the others have already formed a cluster.
        @Test(arguments: [false, true]) func aServerThatRanAloneGetsPeers(joins: Bool) async throws {
            let setup = GroupSetup(client: "links: 1", hasPicked: true, isCluster: true, initialVoters: joins ? 2 : nil, links: 1)
            try await ServerGroup.with(setup, waits: false) { group in
                let (server, port) = (group.servers[2], group.pickable[2])
                let others = group.others(than: server)
                try group.write(server) { node in
                    node.cluster = nil
                    // Not the port that a new leader would pick first.
                    node.exposurePorts.removeFirst(2)
                }
                try await group.start([server])
                try group.startClient()
                #expect(try await group.pickedPort(at: [server]) == port)
                await (try group.client).stop()
                await (try server.program).stop()

                if joins {
                    try await group.start(others)
                    try await group.agreement(of: others, voters: others)
                }
                try group.write(server)
                try await group.start([server])
                var client = setup
                client.listed = [server.number]
                try group.writeClient(client)
                try group.startClient()
                try await group.whenMapped([port], at: [server])
                if !joins { try await group.start(others) }
                try await group.agreement(voters: joins ? others : group.servers)
                #expect(try await group.pickedPort() == port)
                try await group.whenMapped([port])
            }
        }

        @Test func theOnlyVoterSaysHowItsPeersGetAVote() async throws {
            try await ServerGroup.with(GroupSetup(servers: 2, isCluster: true, initialVoters: 1), waits: false) { group in
                let (one, two) = (group.servers[0], group.servers[1])
                try await group.start([one])
                try await group.agreement(of: [one])
                #expect(try !one.program.log.contains("only voter"))
                try Self.edit(one, group, "peers: [", "peers: [\"\(two.address)\", ")
                #expect(try await one.admin.ctl("reload").end == .exit(0))
                try await eventually("the warning") {
                    try one.program.logLines.contains { $0.contains("only voter") && $0.contains("gotunnelctl cluster add") }
                }
            }
        }

        private static func edit(_ server: GroupServer, _ group: ServerGroup, _ old: String, _ new: String) throws {
            let name = "server-\(server.number).yaml"
            let text = group.folder.read(name)
            try #require(text.contains(old))
            try group.folder.write(name, text.replacingOccurrences(of: old, with: new))
        }

        /// Runs a second client that requests the first one's port, to expose the backend of the server that it dials.
        private static func withRival(
            at server: GroupServer, _ group: ServerGroup, _ body: (AdminAccess) async throws -> Void
        ) async throws {
            var rival = Topology.Client(id: "worker-2", servers: [server.address])
            rival.links = 1
            rival.exposures = [.init(name: "web", target: "127.0.0.1:\(server.backend.port)", remotePort: group.mapped)]
            try await group.deployment.withClient(rival) { try await body($1) }
        }
    }
}
