import Identity
import NIOCore
import TestKit
import Testing
import TunnelTransport
import TunnelWire

extension Integration.HostileTests {
    /// An attack on a client by a server that holds the token. The client must redial after each.
    struct Mischief: Sendable, CustomStringConvertible {
        let name: String
        /// The expected text in the client's log.
        let said: String
        let act: @Sendable (HandmadeServer, HandmadeLink) async throws -> Void
        var description: String { self.name }

        init(_ name: String, said: String, _ act: @escaping @Sendable (HandmadeServer, HandmadeLink) async throws -> Void) {
            self.name = name
            self.said = said
            self.act = act
        }
    }

    private static func afterWelcome(_ name: String, said: String, _ frames: @escaping @Sendable () -> [ByteBuffer]) -> Mischief {
        Mischief(name, said: said) { server, link in
            try await server.welcome(link)
            for frame in frames() { try? await link.send(frame) }
            try await link.waitForEnd()
        }
    }

    static let mischiefs: [Mischief] = [
        Mischief("a proof under another token", said: "proof of the token is invalid") { server, link in
            let greeted = try await server.greet(link)
            var rng = SystemRandomNumberGenerator()
            let other = AuthenticationKey(Token.generate(using: &rng), for: .clientToken)
            try await link.send(Proof(link: greeted.transcript.proof(for: .acceptor, key: other).bytes))
            try await link.waitForEnd()
        },
        Mischief("the client's own proof sent back", said: "proof of the token is invalid") { server, link in
            let greeted = try await server.greet(link)
            try await link.send(greeted.proof)
            try await link.waitForEnd()
        },
        Mischief("no proof at all", said: "malformed") { server, link in
            _ = try await server.greet(link)
            try await link.send(Welcome(session: .fresh(), secret: [UInt8](repeating: 7, count: 32), resumed: false, received: 0))
            try await link.waitForEnd()
        },
        Mischief("a WELCOME for a resume that nobody asked for", said: "malformed") { server, link in
            let greeted = try await server.greet(link)
            try await link.send(server.proof(greeted))
            try await link.send(Welcome(session: .fresh(), secret: [], resumed: true, received: 1 << 40))
            try await link.waitForEnd()
        },
        Mischief("garbage inside TLS", said: "malformed") { _, link in
            try await link.waitForTLS()
            try await link.send(ByteBuffer(bytes: TestBytes.sample(3_000, seed: 3).map { $0 & 0x3F | 0x20 }))
            try await link.waitForEnd()
        },
        afterWelcome("garbage behind the WELCOME", said: "broke the protocol") {
            [ByteBuffer(bytes: [UInt8](repeating: 0x3F, count: 4_000))]
        },
        afterWelcome("an impossible count", said: "impossible_count") { [LinkFrames.ack(1 << 50)] },
        afterWelcome("data on a stream that never was", said: "unexpected") {
            [HandmadeLink.raw(.data, stream: 8, payload: [1, 2, 3])]
        },
        afterWelcome("a frame that is too long", said: "too_long") { [HandmadeLink.raw(.services, length: 0xFF_FFFF)] },
        afterWelcome("a SERVICES with an impossible name", said: "malformed") {
            [HandmadeLink.raw(.services, payload: [0, 1, 3, 0x0A, 0x1B, 0x41, 1])]
        },
        afterWelcome("a CLOSE with a forged line", said: "closed by the other end") {
            let evil = Array("\n2026-01-01T00:00:00Z CRITICAL forged\u{1B}[31m".utf8)
            return [HandmadeLink.raw(.close, payload: [0, 1, UInt8(evil.count)] + evil)]
        },
    ]

    /// The client survives each attack, logs the reason and redials; a valid handshake still works at the end.
    @Test("a malicious server", .timeLimit(.minutes(3)))
    func maliciousServer() async throws {
        try await self.attackClient(
            // Disable resuming, so that each attack meets a new session.
            more: "resume_window: [0s, 0s]",
            script: { server, link, connection in
                // The first handshake is valid, so that the client knows that it has the correct server and keeps retrying.
                if connection > 0, connection <= Self.mischiefs.count {
                    try await Self.mischiefs[connection - 1].act(server, link)
                } else {
                    try await server.welcome(link)
                    if connection == 0 { return }
                    try await link.waitForEnd(within: .seconds(60))
                }
            },
            check: { server, client, admin in
                try await eventually("the client to have come through all of it", within: .seconds(90)) {
                    if let end = client.end { throw TestError("the client has ended: \(end)") }
                    guard server.count > Self.mischiefs.count + 1, try await admin.isReady() else {
                        throw TestError("connection \(server.count)")
                    }
                    return true
                }
                let log = client.log
                for mischief in Self.mischiefs { #expect(log.contains(mischief.said), "\(mischief)") }
                #expect(!client.logLines.contains { $0.hasPrefix("2026-01-01T00:00:00Z") })
            })
    }

    /// An endless flood of messages after a valid handshake, and streams to destinations that the client does not offer.
    @Test("a server that floods", .timeLimit(.minutes(2)))
    func floodingServer() async throws {
        let closedPort = UInt16(try Ports.free())
        try await self.attackClient(
            script: { server, link, _ in
                try await server.welcome(link)
                var burst = ByteBuffer()
                for number in 0..<1_000 {
                    burst.writeImmutableBuffer(
                        GoAway(deadlineMilliseconds: UInt32(number % 2), reason: "flood \(number)").frame())
                    burst.writeImmutableBuffer(Services([ServiceAnnouncement(name: "s\(number)", isHealthy: true)]).frame())
                    burst.writeImmutableBuffer(LinkFrames.ping(UInt64(number)))
                }
                for _ in 0..<20 { try await link.send(burst) }
                for number in 0..<100 {
                    let places: [Destination] = [
                        .exposure(client: "victim", name: "secret-\(number)"), .service("anything"),
                        .address(host: "127.0.0.1", port: closedPort), .exposure(client: "other", name: "web"),
                    ]
                    let open = Open(destination: places[number % places.count], source: "\n\u{1B}[31mforged \(number)")
                    try await link.send(open.frame(stream: StreamID(number * 2 + 2)))
                }
                var refused = 0
                while refused < 100, case (let header, var payload)? = try await link.nextFrame() {
                    if header.type == .refused {
                        guard try Refusal(reading: &payload).code != .connectionRefused else {
                            throw TestError("the client dialled")
                        }
                        refused += 1
                    }
                    if header.type == .opened { throw TestError("a stream that the client should refuse") }
                }
                try await link.send(Services([ServiceAnnouncement(name: "refused-\(refused)", isHealthy: true)]))
                try await link.waitForEnd(within: .seconds(60))
            },
            check: { _, client, admin in
                try await eventually("all 100 streams to be refused", within: .seconds(30)) {
                    let refused = try await admin.metrics("gotunnel_stream_refusals_total{")
                    guard refused == 100 else { throw TestError("\(refused)") }
                    return true
                }
                #expect(client.isRunning)
                #expect(try await admin.status()["streams"].int == 0)
                #expect(client.residentBytes < 200 << 20)
                #expect(client.logLines.count < 200, "\(client.logLines.count) lines; the last: \(client.logLines.suffix(3))")
                #expect(client.log.utf8.allSatisfy { $0 == 0x0A || (0x20...0x7E).contains($0) })
            })
    }

    /// Runs a real client against a scripted server.
    /// - Parameter more: an extra line of the client's configuration.
    private func attackClient(
        more: String = "", script: @escaping HandmadeServer.Script,
        check: @escaping (HandmadeServer, ChildProcess, AdminAccess) async throws -> Void
    ) async throws {
        try await Deployment.with { deployment, folder in
            var rng = SystemRandomNumberGenerator()
            let token = Token.generate(using: &rng)
            try folder.write("token", token.reveal())
            try await HandmadeServer.with(token: token, in: folder, script: script) { server, port in
                var victim = Topology.Client(id: "victim", servers: ["127.0.0.1:\(port)"])
                victim.extraLines = ["exposures: [{name: web, target: \"127.0.0.1:1\"}]"] + more.lines
                try await deployment.withClient(victim) { try await check(server, $0, $1) }
            }
        }
    }
}

extension AdminAccess {
    /// The sum of all series whose name has this prefix.
    func metrics(_ prefix: String) async throws -> Int {
        let lines = try await self.request("/metrics").body.split(separator: "\n").filter { $0.hasPrefix(prefix) }
        return lines.reduce(0) { $0 + (Int($1.split(separator: " ").last ?? "") ?? 0) }
    }
}
