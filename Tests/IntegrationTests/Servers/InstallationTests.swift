import TestKit
import Testing

extension Integration {
    /// Ownership of a client's name and ports, at every server that it is linked to.
    @Suite struct InstallationTests {
        @Test func aRestartedClientHasItsNameAndPortsAtOnce() async throws {
            try await ServerGroup.with(GroupSetup(servers: 2, hasExposure: true)) { group in
                for server in group.servers {
                    try await eventually("the mapped port of \(server.name) to answer") { try await group.isMapped(at: server) }
                }
                var instances: [String?] = []
                for server in group.servers { instances.append(try await Self.clients(of: server)[0]["instance"].text) }
                #expect(instances[0] != nil && instances[0] == instances[1], "expected one instance at both")
                try await group.restartClient()
                try await group.whenReady()
                for server in group.servers {
                    try await eventually("the mapped port of \(server.name) to answer again") {
                        try await group.isMapped(at: server)
                    }
                    let clients = try await Self.clients(of: server)
                    #expect(clients.count == 1 && clients[0]["instance"].text != instances[0], "\(clients)")
                    #expect(clients[0]["linked"].bool == true)
                    // The old instance's session was ended by the new instance, not by its resume window.
                    #expect(try server.program.log.contains("a newer instance of the client"))
                }
                #expect(try !group.client.log.contains("exposure refused by server"))
            }
        }

        /// With three servers the client has no link to one of them.
        @Test(arguments: [2, 3]) func anotherInstallationDoesNotGetTheName(servers: Int) async throws {
            try await ServerGroup.with(GroupSetup(servers: servers, hasExposure: true, isCluster: servers == 3)) { group in
                if group.setup.isCluster { try await group.agreement() }
                let stream = try await CountedStream.open(port: group.forward)
                let before = try await Self.clients(of: group.servers[0])[0]["instance"].text
                // The same name and exposures, but its own state directory.
                let original = group.deployment.topology.clients[0]
                var copy = Topology.Client(id: "copy", name: original.name, servers: original.servers)
                copy.exposures = original.exposures
                copy.links = servers
                let forward = try Ports.free()
                copy.forwards = [.init(listen: "127.0.0.1:\(forward)", service: "who")]
                try await group.deployment.withClient(copy) { other, admin in
                    try await Self.whenBackup(admin, links: servers)
                    #expect(other.log.contains("this client is a backup"))
                    #expect(try group.servers[0].program.log.contains("client is a backup"))
                    // Its forwards work, and a live upgrade preserves its streams and its role.
                    let own = try await CountedStream.open(port: forward)
                    #expect(try await group.servers[own.number - 1].admin.ctl("upgrade").end == .exit(0))
                    try await Self.whenBackup(admin, links: servers)
                    #expect(try await own.finish() == .whole)
                    // An upgraded server to which the first installation has no link learns of it again by gossip.
                    try await eventually("the holder and the backup to be listed") {
                        try await Self.clients(of: group.servers[0]).map { $0["backup"].bool } == [nil, true]
                    }
                    #expect(!other.log.contains("has taken over"))
                }
                for server in group.servers {
                    try await eventually("\(server.name) to list only the first installation") {
                        try await Self.clients(of: server).map { $0["instance"].text } == [before]
                    }
                    #expect(try await group.isMapped(at: server))
                }
                #expect(try await stream.finish() == .whole)
                #expect(try !group.client.log.contains("session ended"))
            }
        }

        private static func whenBackup(_ admin: AdminAccess, links count: Int) async throws {
            try await eventually("all servers to treat the other installation as a backup", within: .seconds(20)) {
                let links = try await admin.status()["links"].items.filter { $0["state"].text != "down" }
                return links.count { $0["reason"].text?.contains("is in use by another installation") == true } == count
            }
        }

        private static func clients(of server: GroupServer) async throws -> [JSON] {
            try JSON(try await server.admin.request("/v1/clients").body).items
        }
    }
}
