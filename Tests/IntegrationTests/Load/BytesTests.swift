import Foundation
import Synchronization
import TestKit
import Testing

/// Prints a measurement that is reported but not asserted.
func figure(_ text: String) { print("figure: \(text)") }

extension Integration.LoadTests {
    /// Both directions of a forward and of an exposure at once, while the link breaks repeatedly.
    @Test("every byte arrives although the link breaks repeatedly", .timeLimit(.minutes(10)))
    func bytesSurviveCuts() async throws {
        let (each, count) = isLongRun ? (512 << 20, 200) : (64 << 20, 30)
        let (front, back) = (try PlainSocket.listen(), try PlainSocket.listen())
        defer { for socket in [front, back] { socket.close() } }
        let keeper = try await TestServer.echo()
        var setup = TunnelSetup(
            services: ["front": front.port, "keeper": keeper.port], exposures: ["back": back.port], hasProxy: true)
        setup.client = "heartbeat_timeout: 500ms"
        try await TunnelPair.with(setup) { pair in
            let kept = try await KeptStreams.open(20, port: pair.forward("keeper"))
            let forward = try await PlainSocket.pair(port: pair.forward("front"), listener: front)
            let exposure = try await PlainSocket.pair(port: pair.exposure("back"), listener: back)
            defer { for socket in [forward.near, forward.far, exposure.near, exposure.far] { socket.close() } }

            let start = ContinuousClock.now
            guard let proxy = pair.proxy else { throw TestError("expected a proxy") }
            let cutter = try await LinkCutter(proxy: proxy, cuts: count, volume: 2 * each, seed: 7)
            let watch = MemoryWatch(pair: pair)
            async let peaks = watch.run()
            async let first = Bulk.exchange(forward.near, forward.far, count: each, seed: 11)
            async let second = Bulk.exchange(exposure.near, exposure.far, count: each, seed: 13)
            let results = [try await first, try await second]
            let duration = ContinuousClock.now - start
            let cuts = try await cutter.stop()
            watch.stop()
            let peak = try await peaks
            for result in results {
                #expect(result.far.received == result.near.sent)
                #expect(result.near.received == result.far.sent)
                #expect(result.near.sent.bytes == each)
            }
            try await kept.check()
            await kept.close()

            let status = try await pair.serverAdmin.status()
            let resumes = status["sessions"]["resumes"].int ?? 0
            let resumed = try await pair.clientAdmin.requiredMetric("gotunnel_resumed_bytes_total")
            let resumedByServer = try await pair.serverAdmin.requiredMetric("gotunnel_resumed_bytes_total")
            figure(
                "bytes: \(4 * each >> 20) MiB in all in \(duration.seconds) s, \(cuts.all) cuts (\(cuts.byKind)), of them "
                    + "\(cuts.ofLinks) of a link with a session, \(resumes) resumes, again \(Int(resumed)) B by the client, "
                    + "\(Int(resumedByServer)) B by the server, \(peak)")
            #expect(cuts.all == count, "the transfer was over before all cuts were made")
            #expect(resumes >= cuts.ofLinks)
            #expect(try await pair.serverAdmin.json("clients")[0]["streams"].int == 0)
            peak.expectWithinBudget()
        }
    }
}

extension Integration {
    /// Checks bytes, streams, memory and file descriptors under load, but never speed.
    @Suite("Load", .serialized) struct LoadTests {}
}

/// Streams that only have to survive.
struct KeptStreams: Sendable {
    private let connections: [TestConnection]

    static func open(_ count: Int, port: Int) async throws -> KeptStreams {
        var connections: [TestConnection] = []
        for _ in 0..<count { connections.append(try await TestConnection.connect(port: port)) }
        let kept = KeptStreams(connections: connections)
        try await kept.check()
        return kept
    }

    /// Checks that each still responds.
    func check() async throws {
        for (number, connection) in self.connections.enumerated() {
            let text = "stream \(number)\n"
            try await connection.write(text)
            #expect(try await connection.readText(text.utf8.count, within: .seconds(30)) == text)
        }
    }

    /// Closes each gracefully.
    func close() async {
        for connection in self.connections {
            try? await connection.finish()
            _ = try? await connection.readToEnd()
            try? await connection.close()
        }
    }
}

extension PlainSocket {
    /// Both ends of a stream: the connection to `port`, and the resulting one at `listener`. Health checks connect to the
    /// listener too, so a marker identifies the latter.
    ///
    /// - Parameters:
    ///   - nearBuffer: the kernel's send buffer at the near end, in bytes.
    ///   - farBuffer: its receive buffer at the far end.
    static func pair(
        port: Int, listener: PlainSocket, nearBuffer: Int? = nil, farBuffer: Int? = nil
    ) async throws -> (near: PlainSocket, far: PlainSocket) {
        try await onThread {
            let near = try PlainSocket.connect(port: port, sendBuffer: nearBuffer)
            try near.write([0x42])
            while true {
                let far = try listener.accept(receiveBuffer: farBuffer)
                if try far.read(exactly: 1) == [0x42] { return (near, far) }
                far.close()
            }
        }
    }
}
