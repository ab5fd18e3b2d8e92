import TestKit
import Testing
import TunnelWire

extension Integration.HostileTests {
    /// The network delays a PROOF. Meanwhile the same client gets its session over another link, and keeps it.
    @Test("a delayed handshake that a newer one has superseded", .timeLimit(.minutes(2)))
    func overtakenHandshake() async throws {
        try await HostileSite.attack { site in
            let client = HandmadeClient(name: "intruder-1", token: site.intruder)
            let late = try await client.almostConnect(port: site.port)
            let session = try await client.connect(port: site.port)
            try await late.link.send(late.proof)
            #expect(try await late.link.waitForClose()?.code == .superseded)
            #expect(try await site.clients().contains(client.name) && !session.link.isOver)
            await session.link.close()
        }
    }
}
