import TestKit
import Testing

#if canImport(Glibc)
import Glibc
#endif

extension Integration.Cluster {
    /// How clients discover the cluster's servers, and how the cluster cleans up after a client.
    @Suite struct ClientsTests {
        /// One configured address leads to three servers, and to one that joins later and is in no client's configuration.
        @Test func clientsFollowTheMembers() async throws {
            let setup = GroupSetup(servers: 4, isCluster: true, initialVoters: 3, listed: [1])
            try await ServerGroup.with(setup, waits: false) { group in
                let voters = Array(group.servers.prefix(3))
                try await group.start(voters)
                try await group.agreement(of: voters, voters: voters)
                try group.startClient()
                try await group.whenReady()
                try await Self.whenHeard(of: voters, group)
                try await group.start([group.servers[3]])
                try await group.agreement(voters: voters)
                try await Self.whenHeard(of: group.servers, group)
                // Kill the only configured server, and stop a discovered one for good.
                try await group.servers[0].kill()
                let rest = Array(group.servers.dropFirst())
                try await group.agreement(of: rest)
                let stopped = group.servers[1]
                for gone in group.servers.prefix(2) {
                    try await Integration.Cluster.VoterTests.change(
                        group.servers[3], "remove", gone.name, says: "\(gone.name) is no longer a voter")
                }
                try stopped.signal(SIGTERM)
                #expect(try await stopped.program.exit(within: .seconds(40)) == .exit(0))
                try await group.whenLinked(to: [group.servers[2], group.servers[3]], within: .seconds(40))
                #expect(try await [3, 4].contains(group.whoAnswers().number))
                // The restarted client finds a server although the configured one is dead.
                try await group.restartClient()
                try await group.whenLinked(to: [group.servers[2], group.servers[3]], within: .seconds(40))
            }
        }

        /// The client is killed and reconnects to another server before the old server notices that it is gone.
        @Test(arguments: [true, false])
        func aStaleSessionIsEvicted(isLinked: Bool) async throws {
            let setup = GroupSetup(
                client: "links: 1", hasProxies: true, hasExposure: true, isCluster: true, listed: [1], links: 1)
            try await ServerGroup.with(setup) { group in
                let (old, new) = (group.servers[0], group.servers[1])
                try await group.agreement()
                try await group.whenLinked(to: [old])
                let stale = try await Self.holders(at: old)
                #expect(stale.servers == [old.name])
                // Pause the proxy so that the killed process's FIN does not arrive.
                if isLinked { try await old.proxy?.pause() }
                var changed = setup
                changed.listed = [2]
                try group.writeClient(changed)
                try await group.restartClient()
                try await group.whenLinked(to: [new])
                for server in group.servers {
                    try await eventually("one instance, at \(new.name), in the eyes of \(server.name)", within: .seconds(40)) {
                        let holders = try await Self.holders(at: server)
                        guard holders.servers == [new.name], holders.instance != stale.instance else {
                            throw TestError("\(holders)")
                        }
                        return true
                    }
                }
                #expect(try old.program.log.contains("another instance of the client is linked to another server"))
                try await old.proxy?.heal()
                try await group.whenMapped([group.mapped])
            }
        }

        private static func holders(at server: GroupServer) async throws -> (servers: [String], instance: String?) {
            let rows = try JSON(try await server.admin.request("/v1/clients").body).items
            guard rows.count == 1 else { throw TestError("\(server.name) shows \(rows)") }
            return (rows[0]["servers"].items.compactMap(\.text), rows[0]["instance"].text)
        }

        /// Waits until the client has persisted the addresses of these servers.
        private static func whenHeard(of servers: [GroupServer], _ group: ServerGroup) async throws {
            try await eventually("the client to have heard of \(servers.map(\.name))", within: .seconds(20)) {
                let file = group.folder.read("state-client/servers.json")
                // The first one is in its configuration.
                return servers.dropFirst().allSatisfy { file.contains("\"\($0.address)\"") }
            }
        }
    }
}
