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
                try await group.deployment.withClient(copy) { other, admin in
                    try await eventually("all servers to have refused the other installation", within: .seconds(20)) {
                        let links = try await admin.status()["links"].items
                        return links.count == servers
                            && links.allSatisfy { $0["reason"].text?.contains("is in use by another installation") == true }
                    }
                    #expect(other.isRunning, "expected it to wait for the name")
                    #expect(try await admin.isReady() == false)
                }
                for server in group.servers {
                    let clients = try await Self.clients(of: server)
                    #expect(clients.count == 1 && clients[0]["instance"].text == before, "\(clients)")
                    #expect(try await group.isMapped(at: server))
                }
                #expect(try await stream.finish() == .whole)
                #expect(try !group.client.log.contains("session ended"))
            }
        }

        private static func clients(of server: GroupServer) async throws -> [JSON] {
            try JSON(try await server.admin.request("/v1/clients").body).items
        }
    }
}
