import Identity
import NIOCore
import TestKit
import Testing
import TunnelTransport
import TunnelWire

extension Integration.Cluster {
    /// Servers that must not become peers. The fourth server is not a voter. It dials a different voter each time, because
    /// failures of one kind from one address are logged only once a minute.
    @Suite struct StrangerPeerTests {
        @Test func nobodyJoinsWhoDoesNotBelong() async throws {
            try await ServerGroup.with(GroupSetup(servers: 4, isCluster: true, initialVoters: 3), waits: false) { group in
                let voters = Array(group.servers.prefix(3))
                try await group.start(voters)
                let agreement = try await group.agreement(of: voters, voters: voters)
                let stranger = Stranger(server: group.servers[3], group: group)

                let worker = group.folder.read("token")
                try await stranger.comes(to: voters[0], secret: otherToken)
                try await stranger.expectRefusal(
                    "authentication", voters[0], "wrong or unknown token from server-4 from 127.0.0.1:")
                try await stranger.comes(to: voters[1], secret: worker, token: otherToken)
                try await stranger.expectRefusal(
                    "authentication", voters[1], "wrong or unknown token from server-4 from 127.0.0.1:")
                try await stranger.comes(to: voters[2], name: "server-3")
                try await stranger.expectRefusal(
                    "forbidden", voters[2], "two servers are called server-3: give each a unique name")
                // It bootstraps a cluster of its own.
                try await stranger.bootstrapsAlone()
                let own = try await stranger.server.admin.status()["cluster"].text ?? ""
                #expect(own.utf8.count == 32 && own != agreement.id)
                try await stranger.comes(to: voters[0], emptiesState: false)
                try await stranger.expectRefusal(
                    "forbidden", voters[0], "server-1 belongs to cluster \(agreement.id), server-4 to \(own): correct peers")

                for server in voters {
                    let peers = try await server.admin.status()["peers"].items
                    #expect(peers.count == 2 && peers.allSatisfy { $0["state"].text == "alive" }, "\(peers)")
                }
                #expect(try await group.agreement(of: voters) == agreement, "expected nothing to have changed")
            }
        }

        /// It has the name of a server other than the one that it dials: the cluster is unchanged.
        @Test func nobodyTakesTheNameOfALivingServer() async throws {
            try await ServerGroup.with(GroupSetup(servers: 4, isCluster: true, initialVoters: 3), waits: false) { group in
                let voters = Array(group.servers.prefix(3))
                try await group.start(voters)
                let agreement = try await group.agreement(of: voters, voters: voters)
                let stranger = Stranger(server: group.servers[3], group: group)
                try await stranger.comes(to: voters[2], name: "server-1")
                try await stranger.expectRefusal(
                    "forbidden", voters[2], "two servers are called server-1: give each a unique name", isKnown: true)
                // Repeated dials change nothing.
                try await Task.sleep(for: .seconds(2))
                for server in voters {
                    let changes = try server.program.logLines.count { $0.contains("peer changed") || $0.contains("peer is dead") }
                    #expect(changes <= 4, "expected \(server.name) to have seen its two peers come and nothing else")
                    let peers = try await server.admin.status()["peers"].items
                    #expect(peers.count == 2 && peers.allSatisfy { $0["state"].text == "alive" }, "\(peers)")
                }
                #expect(try await group.agreement(of: voters) == agreement, "expected nothing to have changed")
            }
        }

        /// A worker that knows the protocol and claims to be a server.
        @Test(arguments: [KeyPurpose.clientToken, .clusterSecret])
        func aWorkersTokenIsNoProofOfAPeer(purpose: KeyPurpose) async throws {
            try await ServerGroup.with(GroupSetup(servers: 1, isCluster: true, links: 1)) { group in
                let server = group.servers[0]
                let token = try Token(group.folder.read("token").trimmingSuffix())
                for hostName in [Placement.controlHostName, Placement.hostName(loop: 0)] {
                    let before = try await server.admin.requiredMetric(Self.failures)
                    let clientHello = HandmadeLink.ClientHello(hostName: hostName)
                    let link = try await HandmadeLink.dial(port: server.linkPort, clientHello: clientHello)
                    try await link.waitForTLS()
                    var client = HandmadeClient(name: ServerGroup.clientName, token: token)
                    client.software = "worker"
                    var hello = client.hello
                    hello.role = .server
                    try await link.send(hello)
                    let (_, transcript) = try await client.transcript(link, hello)
                    let key = AuthenticationKey(token, for: purpose)
                    try? await link.send(Proof(link: transcript.proof(for: .dialer, key: key).bytes, session: []))
                    let close = try await link.waitForClose()
                    #expect(close?.code == .authenticationFailed, "\(String(describing: close))")
                    try await link.waitForEnd()
                    #expect(try await server.admin.metric(Self.failures) == before + 1)
                }
                #expect(try await server.admin.status()["peers"].items.isEmpty)
                #expect(try await group.whoAnswers() === server)
            }
        }

        private static let failures = "gotunnel_handshake_failures_total{reason=\"authentication\"}"

        /// The cluster secret must not double as a token; startup reports that.
        @Test func aTokenAsSecretIsRefusedAtStart() async throws {
            try await ServerGroup.with(GroupSetup(servers: 1, isCluster: true), waits: false) { group in
                let server = group.servers[0]
                try group.folder.write(server.secretFile, group.folder.read("token"))
                let path = group.folder["server-1.yaml"]
                let result = try await Command.result(of: [Programs.server, "--config", path])
                #expect(result.end == .exit(78))
                #expect(result.errorLines.count == 1 && result.errorLines[0].hasPrefix("\(path):"), "\(result)")
                #expect(result.errors.contains("server.cluster: a cluster secret is the same as a token"), "\(result)")
                #expect(!group.folder.has(server.state), "expected nothing to have been made")
            }
        }
    }
}

extension String {
    /// Drops the trailing line feed.
    func trimmingSuffix() -> String { self.hasSuffix("\n") ? String(self.dropLast()) : self }
}
