import NIOCore
import NIOPosix
import Testing

@testable import TunnelTransport

@Suite(.timeLimit(.minutes(1))) struct TCPInfoTests {
    @Test func theKernelSaysWhatHasArrived() async throws {
        let group = MultiThreadedEventLoopGroup.singleton
        let server = try await ServerBootstrap(group: group).bind(host: "127.0.0.1", port: 0).get()
        let client = try await ClientBootstrap(group: group).connect(to: try #require(server.localAddress)).get()
        let sample = { @Sendable in try await client.eventLoop.run { TCPInfo.of(client)?.path } }
        let first = try #require(try await sample())
        #expect(first.shortestRoundTrip > .zero && first.shortestRoundTrip <= first.roundTrip)
        #expect((536...65_535).contains(first.segment))
        #expect((4...128).contains(first.congestionWindow / first.segment), "an initial window: ten segments as a rule")
        try await client.writeAndFlush(ByteBuffer(repeating: 1, count: 100_000))
        try await eventually("all is acknowledged") { try await sample()?.delivered == first.delivered + 100_000 }
        try await client.close()
        #expect(try await sample() == nil)
        try await server.close()
    }
}
