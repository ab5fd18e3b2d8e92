import Foundation
import NIOCore
import NIOSSL
import Support
import Testing
import TunnelWire

@testable import TunnelTransport

extension Transport {
    /// Foreign and hostile peers: each is counted once, does no harm to the server, and is disconnected.
    @Suite struct HostileTests {
        private func shortTimeout() -> TunnelBed.Options {
            var options = TunnelBed.Options()
            options.handshakeLimit = .seconds(1)
            return options
        }

        /// Checks that a valid client can still connect.
        private func serverIsWell(_ bed: TunnelBed) async throws {
            let before = bed.observer.failures.count
            _ = try await bed.dial(try bed.dialer()).get()
            #expect(bed.observer.failures.count == before)
        }

        @Test(arguments: [
            ("GET / HTTP/1.1\r\nHost: server-1\r\n\r\n", "not a WebSocket upgrade"),
            ("PROXY TCP4 192.0.2.1 192.0.2.2 1 2\r\n", "not in server.proxy_protocol_from"),
            ("PROXY TCP4\r\n", "invalid PROXY header"),
        ])
        func anUnusablePreface(firstBytes: String, reason: String) async throws {
            try await TunnelBed.with { bed in
                let peer = try await RawPeer.connect(port: bed.serverPort, offer: nil, group: bed.clientGroup)
                peer.send(Array(firstBytes.utf8))
                try await peer.waitClosed()
                #expect(try await bed.soleFailure() == .tls)
                #expect(bed.observer.failures.entries.first?.detail.contains(reason) == true)
                try await self.serverIsWell(bed)
            }
        }

        @Test(arguments: [
            "POST / HTTP/1.1\r\nHost: server-1\r\n\r\n", "SSH-2.0-OpenSSH_9.2\r\n", "\u{16}\u{3}\u{1}\u{0}\u{4}abcd",
        ])
        func anotherProtocol(firstBytes: String) async throws {
            try await TunnelBed.with { bed in
                let peer = try await RawPeer.connect(port: bed.serverPort, offer: nil, group: bed.clientGroup)
                peer.send(Array(firstBytes.utf8))
                try await peer.waitClosed()
                #expect(try await bed.soleFailure() == .tls)
                let detail = try #require(bed.observer.failures.entries.first).detail
                #expect(
                    detail.wholeMatch(of: /TLS handshake failed: [a-z ]+ \(([A-Z_]+|OpenSSL error [0-9A-F]{8})\)/) != nil,
                    "\(detail)")
                try await self.serverIsWell(bed)
            }
        }

        @Test func randomBytes() async throws {
            try await TunnelBed.with(self.shortTimeout()) { bed in
                var rng = SeededGenerator(seed: 42)
                for round in 1...40 {
                    let peer = try await RawPeer.connect(port: bed.serverPort, offer: nil, group: bed.clientGroup)
                    var bytes = rng.bytes(Int.random(in: 1...3_000, using: &rng))
                    // Some begin like a TLS handshake record, so that the ClientHello parser is reached.
                    if round % 2 == 0 { bytes = [22, 3, UInt8(round % 5), UInt8(round % 8), 0] + bytes }
                    peer.send(bytes)
                    try await peer.waitClosed()
                    try await bed.noConnectionIsLeft()
                    #expect(bed.observer.failures.count == round)
                }
                #expect(bed.observer.kinds.allSatisfy { [.tls, .timeout].contains($0) })
                try await self.serverIsWell(bed)
            }
        }

        /// Random bytes in place of the HELLO, after a valid TLS handshake.
        @Test func randomFrames() async throws {
            try await TunnelBed.with(self.shortTimeout()) { bed in
                var rng = SeededGenerator(seed: 43)
                for round in 1...30 {
                    let peer = try await bed.rawPeer()
                    try await peer.waitSecured()
                    var bytes = rng.bytes(Int.random(in: 8...2_000, using: &rng))
                    let hello: [UInt8] = [0, 0, 0, 0, FrameType.hello.rawValue, 0, 0, UInt8(round)]
                    if round % 2 == 0 { bytes = hello + bytes }
                    peer.send(bytes)
                    try await peer.waitClosed()
                    try await bed.noConnectionIsLeft()
                    #expect(bed.observer.failures.count == round)
                }
                #expect(bed.observer.kinds.allSatisfy { [.malformed, .timeout].contains($0) })
                #expect(bed.hostEvents.entries.isEmpty)
                try await self.serverIsWell(bed)
            }
        }

        @Test func aTLSClientThatDoesNotSpeakOurs() async throws {
            for protocols in [[], ["h2", "http/1.1"]] {
                try await TunnelBed.with { bed in
                    let peer = try await bed.rawPeer(protocols: protocols)
                    try await peer.waitClosed()
                    #expect(try await bed.soleFailure() == .tls)
                    #expect(peer.received.isEmpty)
                }
            }
        }

        @Test func anOlderTLS() async throws {
            try await TunnelBed.with { bed in
                let offer = RawPeer.Offer(maximum: .tlsv12, serverName: Placement.hostName(client: "worker-1"))
                let peer = try await RawPeer.connect(port: bed.serverPort, offer: offer, group: bed.clientGroup)
                try await peer.waitClosed()
                #expect(try await bed.soleFailure() == .tls)
            }
        }

        /// Oversized and unexpected frames are each reported by their cause.
        @Test(arguments: [
            (FrameType?.some(.hello), 4_097, "too_long"), (.data, 10, "unexpected"), (.register, 20, "unexpected"),
            (.proof, 66, "unexpected"), (nil, 5, "unknown_frame"), (.welcome, 2_000, "too_long"),
        ])
        func aFrameOutOfPlace(type: FrameType?, length: Int, kind: String) async throws {
            try await TunnelBed.with { bed in
                let peer = try await bed.rawPeer()
                try await peer.waitSecured()
                var frame = ByteBuffer()
                frame.writeInteger(
                    FrameHeader(stream: type == .data ? 1 : 0, code: type?.rawValue ?? 0x3F, length: length).packed)
                frame.writeRepeatingByte(1, count: length)
                peer.send(frame)
                try await peer.waitClosed()
                #expect(try peer.closeFrame()?.code == .protocolViolation)
                #expect(try peer.closeFrame()?.reason.hasPrefix(kind) == true)
                #expect(try await bed.soleFailure() == .malformed)
            }
        }

        // MARK: Timeouts

        @Test func aHelloInDribletsIsOverdue() async throws {
            try await TunnelBed.with(self.shortTimeout()) { bed in
                let peer = try await bed.rawPeer()
                try await peer.waitSecured()
                let hello = bed.party().hello(
                    method: .token, tokenID: "0badcafe", nonce: [UInt8](repeating: 1, count: 32), resume: nil)
                // Byte by byte, so slowly that the whole frame would take many times the timeout.
                for byte in hello.frame().readableBytesView where !peer.isClosed {
                    peer.send([byte])
                    try await Task.sleep(for: .milliseconds(20))
                }
                #expect(peer.isClosed)
                #expect(try await bed.soleFailure() == .timeout)
                #expect(bed.observer.failures.entries[0].detail == "not authenticated within 1 s")
            }
        }

        /// The same timeout applies to a ClientHello sent byte by byte, even if the connection then moves to another loop.
        @Test func aClientHelloSentByteByByteTimesOut() async throws {
            try await TunnelBed.with(self.shortTimeout()) { bed in
                let socket = try await onThread { try RawSocket.connect(port: bed.serverPort) }
                let end = try await onThread {
                    for byte in [22, 3, 1, 1, 0] + [UInt8](repeating: 0, count: 255) {
                        guard socket.sendAtOnce([byte]) == 1 else { break }
                        usleep(20_000)
                    }
                    return socket.drain().end
                }
                #expect(end == .finished || end == .reset || end == .error(EPIPE))
                #expect([.timeout, .tls].contains(try await bed.soleFailure()))
            }
        }

        @Test func connectionsThatNeverSpeakAreOverdue() async throws {
            try await TunnelBed.with(self.shortTimeout()) { bed in
                let count = 60
                let sockets = try await onThread { try (0..<count).map { _ in try RawSocket.connect(port: bed.serverPort) } }
                let silent = try await bed.rawPeer()
                for socket in sockets { _ = try await onThread { socket.drain() } }
                try await silent.waitClosed()
                for socket in sockets { socket.close() }
                try await bed.noConnectionIsLeft()
                #expect(bed.observer.kinds == [HandshakeFailure](repeating: .timeout, count: count + 1))
                try await self.serverIsWell(bed)
            }
        }

        @Test func connectionsThatEndAtOnce() async throws {
            try await TunnelBed.with { bed in
                for index in 0..<40 {
                    let socket = try await onThread { try RawSocket.connect(port: bed.serverPort) }
                    if index % 2 == 0 { socket.close() } else { socket.reset() }
                }
                try await eventually("each is noted") { bed.observer.failures.count == 40 }
                try await bed.noConnectionIsLeft()
                #expect(bed.observer.kinds == [HandshakeFailure](repeating: .disconnected, count: 40))
            }
        }

        /// A peer that fails and then ignores the TLS close_notify keeps its connection for a while, and with it its slot in the
        /// gate.
        @Test func aPlaceIsKeptUntilTheConnectionIsClosed() async throws {
            try await TunnelBed.with { bed in
                let peer = try await RawPeer.connect(
                    port: bed.proxy.port, offer: RawPeer.Offer(serverName: Placement.hostName(client: "worker-1")),
                    group: bed.clientGroup)
                try await peer.waitSecured()
                _ = try await peer.frame(0)
                // Let the frame through, but only the first byte of the server's reply.
                let frame: [UInt8] = [0, 0, 0, 1, FrameType.data.rawValue, 0, 0, 4, 1, 2, 3, 4]
                bed.proxy.cut(after: frame.count + 22 + 1, .silence)
                peer.send(frame)
                try await eventually("the frame is refused") { bed.observer.kinds == [.malformed] }
                try await eventually("the server's answer is lost") { bed.proxy.isCutDone }
                #expect(bed.options.gate.load.active == 1)
                bed.proxy.cutNow(.reset)
                try await bed.noConnectionIsLeft()
                #expect(bed.observer.kinds == [.malformed])
            }
        }

        // MARK: Floods

        @Test func whatCannotEvenWaitIsReset() async throws {
            var options = TunnelBed.Options()
            options.gate = HandshakeGate(limit: 2, perSource: 2, waiting: 3, evictAfter: .seconds(60))
            try await TunnelBed.with(options) { bed in
                let sockets = try await onThread { try (0..<5).map { _ in try RawSocket.connect(port: bed.serverPort) } }
                try await eventually("two are inside and three wait") {
                    let load = bed.options.gate.load
                    return load.active == 2 && load.waiting == 3
                }
                #expect(try await onThread { try RawSocket.connect(port: bed.serverPort).drain().end } == .reset)
                #expect(bed.observer.kinds == [.overload])
                for socket in sockets { socket.close() }
                try await bed.noConnectionIsLeft()
                #expect(bed.observer.failures.count == 6)
            }
        }

        /// Workers behind NAT share their address with every other host on their network.
        @Test func aFloodDoesNotKeepOutAClientBehindTheSameAddress() async throws {
            try await TunnelBed.with { bed in
                let sockets = try await onThread { try (0..<500).map { _ in try RawSocket.connect(port: bed.serverPort) } }
                try await eventually("they fill their share of the gate, and more wait") {
                    let load = bed.options.gate.load
                    return load.active == 64 && load.waiting > 0
                }
                // A client times out after 5 s, and would queue behind all the others. Only connections that have been idle for a
                // while are evicted.
                try await eventually("a client to be in", within: .seconds(60)) {
                    try await Task.sleep(for: .milliseconds(600))
                    return (try? await bed.dial(try bed.dialer()).get()) != nil
                }
                #expect(bed.hostEvents.entries.contains(.began(name: "worker-1")))
                #expect(bed.options.gate.load.waiting > 100, "the flood was still there")
                for socket in sockets { socket.reset() }
                try await bed.noConnectionIsLeft()
                try await self.serverIsWell(bed)
            }
        }

        /// Two thousand half-open handshakes from one address do not lock out a client at another.
        @Test func aFloodFromOneAddressDoesNotKeepOutAnother() async throws {
            try await TunnelBed.with { bed in
                let count = 2_000
                let sockets = try await onThread { try (0..<count).map { _ in try RawSocket.connect(port: bed.serverPort) } }
                try await eventually("they fill their share of the gate") {
                    let load = bed.options.gate.load
                    return load.active == 64 && load.active + load.waiting + bed.observer.failures.count == count
                }
                let proxy = try await BreakableProxy.start(target: bed.serverPort, group: bed.clientGroup, from: "127.0.0.2")
                _ = try await bed.dial(try bed.dialer(), port: proxy.port).get()
                #expect(bed.hostEvents.entries == [.began(name: "worker-1")])
                try await proxy.stop()
                for socket in sockets { socket.reset() }
                try await bed.noConnectionIsLeft()
                #expect(bed.observer.failures.count == count)
                try await self.serverIsWell(bed)
            }
        }
    }
}
