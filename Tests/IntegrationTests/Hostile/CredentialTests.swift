import Foundation
import Identity
import TestKit
import Testing
import TunnelTransport
import TunnelWire

#if canImport(Glibc)
import Glibc
#endif

extension Integration.HostileTests {
    /// A wrong secret and an unknown id get the same answer. Each is counted, but they share one log line.
    @Test("wrong and unknown tokens", .timeLimit(.minutes(2)))
    func wrongTokens() async throws {
        try await HostileSite.attack { site in
            var rng = SystemRandomNumberGenerator()
            let stranger = Token.generate(using: &rng)
            let before = try await site.failures("authentication")
            var answers: Set<String> = []
            for number in 0..<40 {
                var client = HandmadeClient(name: "intruder-1", token: stranger)
                if number % 2 == 0 { client.tokenID = site.intruder.id }
                answers.insert(await Self.answer(client, site.port))
            }
            #expect(answers.count == 1 && answers.first?.contains("authenticationFailed") == true, "\(answers)")
            #expect(try await site.failures("authentication") == before + 40)
            #expect(try site.failureLines("authentication").count == 1)
        }
    }

    @Test("a token used with a name that it is not bound to", .timeLimit(.minutes(1)))
    func otherName() async throws {
        try await HostileSite.attack { site in
            for name in [TunnelPair.clientName, "controller-1", "someone"] {
                let answer = await Self.answer(HandmadeClient(name: name, token: site.intruder), site.port)
                #expect(answer.contains("forbidden"), "\(answer)")
            }
            let (count, lines) = (try await site.failures("forbidden"), try site.failureLines("forbidden"))
            #expect(count == 3 && lines.count == 1)
        }
    }

    @Test("a client of a release that is too old", .timeLimit(.minutes(1)))
    func outdatedClient() async throws {
        try await HostileSite.attack { site in
            let refusal = "intruder-1 runs 0.7.0: install 0.8.0 there first"
            var (old, impostor) = (
                HandmadeClient(name: "intruder-1", token: site.intruder),
                HandmadeClient(name: TunnelPair.clientName, token: site.intruder)
            )
            (old.software, impostor.software) = ("gotunnel/0.7.0", "gotunnel/0.6.0")
            #expect(await Self.answer(impostor, site.port).contains("forbidden"))
            let answer = await Self.answer(old, site.port)
            #expect(answer.contains("versionMismatch") && answer.contains(refusal), "\(answer)")
            #expect(try site.failureLines("version").contains { $0.contains(refusal) })
            try await eventually("the refusal among the nodes") {
                try await site.pair.serverAdmin.request("/v1/nodes").body.contains(refusal)
            }
            #expect(try await !site.pair.serverAdmin.request("/v1/nodes").body.contains("0.6.0"))
        }
    }

    @Test("a token that is removed while it is in use", .timeLimit(.minutes(1)))
    func revokedToken() async throws {
        try await HostileSite.attack { site in
            let session = try await site.intrude()
            let late = try await HandmadeClient(name: "intruder-2", token: site.intruder).almostConnect(port: site.port)
            var setup = site.pair.setup
            setup.server = HostileSite.tokens(site.keys, withIntruder: false)
            try site.pair.writeServer(setup)
            try site.pair.server.signal(SIGHUP)
            let close = try await session.link.waitForClose()
            #expect(close?.code == .forbidden)
            // A handshake that began before the removal is checked against the current tokens.
            try await late.link.send(late.proof)
            #expect(try await late.link.waitForClose()?.code == .authenticationFailed)
            let answer = await Self.answer(HandmadeClient(name: "intruder-1", token: site.intruder), site.port)
            #expect(answer.contains("authenticationFailed"), "\(answer)")
            setup.server = HostileSite.tokens(site.keys)
            try site.pair.writeServer(setup)
            try site.pair.server.signal(SIGHUP)
            try await eventually("the token is back") {
                await (try await site.intrude()).link.close()
                return true
            }
        }
    }

    @Test("a weak token fails startup, with a hint on generating a strong one", .timeLimit(.minutes(1)))
    func weakToken() async throws {
        try await TemporaryFolder.with { folder in
            for (section, program) in [("server", try Programs.server), ("client", try Programs.client)] {
                try folder.write(
                    "\(section).yaml",
                    """
                    \(section):
                      name: one
                      token: tunnel-secret
                      state_dir: "\(folder["state"])"
                      \(section == "server" ? "addr: \"127.0.0.1:\(try Ports.free())\"" : "server_addr: \"127.0.0.1:1\"")
                      admin: {socket: "\(folder["a.sock"])"}
                    """)
                let result = try await Command.result(of: [program, "--config", folder["\(section).yaml"]])
                #expect(result.end == .exit(78), "\(result)")
                #expect(result.errors.contains("openssl rand -hex 32"), "\(result)")
                #expect(!result.errors.contains("tunnel-secret"))
            }
        }
    }

    /// The answer to a client's connection attempt.
    static func answer(_ client: HandmadeClient, _ port: Int) async -> String {
        do {
            let session = try await client.connect(port: port)
            await session.link.close()
            return "welcome"
        } catch {
            return "\(error)"
        }
    }
}
