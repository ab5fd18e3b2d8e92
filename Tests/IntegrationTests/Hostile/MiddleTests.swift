import Foundation
import Identity
import NIOCore
import TestKit
import Testing
import TunnelTransport
import TunnelWire

extension Integration.HostileTests {
    /// A man in the middle with its own certificate gets neither a session nor the token.
    @Test("a man in the middle", .timeLimit(.minutes(2)))
    func manInTheMiddle() async throws {
        try await HostileSite.attack { site in
            let certificate = try ServerCertificate.loadOrCreate(directory: site.keys["middle"], name: "controller-1", at: Date())
            try await TappingRelay.with(certificate: certificate, serverPort: site.port, client: "intruder-2") { relay, port in
                try await site.withClient("intruder-2", port: port) { client in
                    try await site.expectFailures("authentication", atLeast: 1)
                    try await eventually("the client to say why") { client.log.contains("ends TLS") ? true : nil }
                    let names = try await site.clients()
                    #expect(names == [TunnelPair.clientName])
                }
                #expect(relay.content.connections > 0)
                #expect(relay.content.fromClient.count > 0)
                #expect(!relay.content.contains(String(site.intruder.reveal().suffix(64))))
            }
        }
    }

    /// An eavesdropper with the server's key never sees the token, and cannot authenticate by replaying the recording.
    @Test("a recorded handshake contains no token and cannot be replayed", .timeLimit(.minutes(2)))
    func replayedProof() async throws {
        try await HostileSite.attack { site in
            let certificate = try ServerCertificate.loadOrCreate(
                directory: site.pair.folder["state-server"], name: TunnelPair.serverName, at: Date())
            try await TappingRelay.with(certificate: certificate, serverPort: site.port, client: "intruder-2") { relay, port in
                try await site.withClient("intruder-2", port: port) { _ in
                    try await eventually("the client to be in", isTrue: { try await site.clients().contains("intruder-2") })
                }
                let recorded = relay.content
                let secret = site.intruder.reveal()
                #expect(!recorded.contains(secret) && !recorded.contains(String(secret.suffix(64))))
                #expect(recorded.contains(site.intruder.id), "the tap works: it sees the token's id")

                let before = try await site.failures("authentication")
                let clientHello = HandmadeLink.ClientHello(hostName: Placement.hostName(client: "intruder-2"))
                let link = try await HandmadeLink.dial(port: site.port, clientHello: clientHello)
                try await link.waitForTLS()
                try await link.send(ByteBuffer(bytes: Self.handshakeFrames(recorded.fromClient)))
                #expect(try await link.waitForClose()?.code == .authenticationFailed)
                #expect(try await site.failures("authentication") == before + 1)
            }
        }
    }

    /// The first two frames: HELLO and PROOF.
    private static func handshakeFrames(_ bytes: [UInt8]) -> ArraySlice<UInt8> {
        var end = 0
        for _ in 0..<2 where bytes.count >= end + Limits.frameHeader {
            let header = bytes[end..<(end + Limits.frameHeader)].reduce(UInt64(0)) { $0 << 8 | UInt64($1) }
            end += Limits.frameHeader + FrameHeader(packed: header).length
        }
        return bytes[..<min(end, bytes.count)]
    }
}

extension HostileSite {
    /// Runs a real client that dials `port` with the intruder's token.
    func withClient(_ name: String, port: Int, _ body: (ChildProcess) async throws -> Void) async throws {
        var client = Topology.Client(id: name, servers: ["127.0.0.1:\(port)"])
        client.extraLines = ["token_file: \"\(self.keys["intruder"])\""]
        try await self.pair.deployment.withClient(client) { process, _ in try await body(process) }
    }
}
