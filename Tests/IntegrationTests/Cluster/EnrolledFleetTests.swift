import AdminClient
import AdminModel
import ClusterRecords
import Enrolment
import Foundation
import Identity
import TLSProviders
import TestKit
import Testing
import TunnelTransport
import TunnelWire

extension Integration.Cluster {
    @Suite struct EnrolledFleetTests {
        /// The suite `fleet` of scripts/test sets 10 000.
        private static let size = ProcessInfo.processInfo.environment["GOTUNNEL_FLEET"].flatMap(Int.init) ?? 60

        private static func admin(_ server: GroupServer) -> AdminClient { AdminClient(socket: server.admin.socket) }

        private static func newToken() -> Token {
            var rng = SystemRandomNumberGenerator()
            return Token.generate(using: &rng)
        }

        private static func accepts(_ server: GroupServer, _ name: String, _ token: Token) async throws -> Bool {
            let link = RequestLink(
                name: name, credential: .token(AuthenticationKey(token, for: .clientToken)), tls: try .dialer())
            do {
                _ = try await link.probe(host: server.node.host.address, port: server.linkPort)
                return true
            } catch {
                guard error.error.failure == .authentication else { throw error }
                return false
            }
        }

        /// Joins through all servers at once, so that they compete for the invitation. Returns the tokens by name.
        private static func enrol(_ count: Int, with invitation: Invitation) async throws -> [String: Token] {
            let client = EnrolmentClient(tls: try .dialer())
            return try await withThrowingTaskGroup(of: [String: Token].self) { tasks in
                for (lane, address) in invitation.addresses.enumerated() {
                    tasks.addTask {
                        var own = invitation
                        own.addresses = [address]
                        var tokens: [String: Token] = [:]
                        for number in stride(from: lane, to: count, by: invitation.addresses.count) {
                            let (name, token) = ("node-\(number)", Self.newToken())
                            _ = try await client.join(own, name: name, credential: token)
                            tokens[name] = token
                        }
                        return tokens
                    }
                }
                return try await tasks.reduce(into: [:]) { $0.merge($1) { $1 } }
            }
        }

        @Test(.long) func aFleetNeedsNoFilesAndOutlivesItsCluster() async throws {
            try await ServerGroup.with(GroupSetup(isCluster: true)) { group in
                try await group.agreement(voters: group.servers)
                let (first, state) = (group.servers[0], group.deployment.topology.stateDirectory)
                let files = try FileManager.default.contentsOfDirectory(atPath: state(first.name)).count
                let string = try await Self.admin(first).invite(InviteRequest(name: "node-*", uses: Self.size)).string
                let invitation = try Invitation(parsing: string)
                try #require(invitation.addresses.count == 3)
                let tokens = try await Self.enrol(Self.size, with: invitation)
                let error = await #expect(throws: EnrolmentError.self) {
                    try await EnrolmentClient(tls: .dialer()).join(invitation, name: "node-x", credential: Self.newToken())
                }
                #expect(error?.description.hasPrefix("the invitation has already been used") == true)

                // Alone after a crash, a server has only its disk.
                for server in group.servers {
                    try await eventually("all workers at \(server.name)") {
                        try await Self.admin(server).enrolment().workers.count == Self.size
                    }
                    try await eventually("all workers to be listed by \(server.name)") {
                        try await server.admin.status()["workers"]["offline"].int == Self.size
                    }
                    let rows = try await server.admin.json("workers").items
                    #expect(rows.count { $0["enrolled"].bool == true } == Self.size)
                    #expect(rows.allSatisfy { $0["enrolled"].bool == true || $0["state"].text == "online" })
                }
                for server in group.servers { try await server.kill() }
                try await group.start([first])
                for (name, token) in tokens.prefix(10) { #expect(try await Self.accepts(first, name, token)) }
                #expect(try FileManager.default.contentsOfDirectory(atPath: state(first.name)).count <= files + 1)
                let (name, token) = try #require(tokens.first)
                #expect(try await !Self.accepts(first, "node-x", token), "a token is bound to its name")

                // The manual's recovery from a lost majority.
                let backup = group.folder.path + "/workers.json"
                #expect(try await first.admin.ctl("enrolment", "export", backup).end == .exit(0))
                try await first.kill()
                try FileManager.default.removeItem(atPath: state(first.name) + "/cluster.state")
                try await group.start([first])
                #expect(try await !Self.accepts(first, name, token))
                _ = try await eventually("a new cluster") { try await Self.admin(first).administer(.bootstrap) }
                let imported = try await first.admin.ctl("enrolment", "import", backup, within: .seconds(300))
                #expect(imported.output == "workers imported: \(Self.size); already enrolled and left unchanged: 0\n")
                #expect(try await Self.accepts(first, name, token))
            }
        }
    }
}
