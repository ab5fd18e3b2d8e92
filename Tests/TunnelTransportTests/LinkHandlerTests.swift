import NIOCore
import NIOEmbedded
import NIOPosix
import Support
import Testing

@testable import TunnelTransport

@Suite struct LinkHandlerTests {
    private final class Owner: LinkOwner {
        var losses: [LinkLoss] = []

        func link(_ link: LinkHandler, received bytes: ByteBuffer) {}
        func linkReadCompleted(_ link: LinkHandler) {}
        func linkBecameWritable(_ link: LinkHandler) {}
        func linkClosed(_ link: LinkHandler, cause: LinkLoss) { self.losses.append(cause) }
    }

    /// The WELCOME is written before the link gets its handler. If the write fails, the connection is already closed by then.
    @Test func aConnectionThatWasClosedBeforeIsReportedToo() throws {
        let (channel, owner) = (EmbeddedChannel(), Owner())
        channel.close(promise: nil)
        let link = LinkHandler(allocator: channel.allocator)
        try channel.pipeline.syncOperations.addHandler(link)
        link.setOwner(owner)
        channel.embeddedEventLoop.run()
        #expect(owner.losses == [.broken("the connection was closed")])
    }

    /// The session stops before the socket is unwritable. The receiver does not read, so most of `backlog` stays in the kernel.
    @Test(arguments: [(true, 40_000, true), (true, 0, false), (false, 40_000, false)])
    func aBacklogOnANarrowPathLowersTheUnsentBound(isNarrow: Bool, backlog: Int, isLowered: Bool) async throws {
        let group = MultiThreadedEventLoopGroup.singleton
        let server = try await ServerBootstrap(group: group)
            .serverChannelOption(.socketOption(.so_rcvbuf), value: 4_096)
            .childChannelOption(.autoRead, value: false)
            .bind(host: "127.0.0.1", port: 0).get()
        let client = try await ClientBootstrap(group: group)
            .channelOption(.socketOption(.so_sndbuf), value: 100_000)
            .connect(to: try #require(server.localAddress)).get()
        let isFast = try await client.eventLoop.submit {
            let link = LinkHandler(allocator: client.allocator)
            try client.pipeline.syncOperations.addHandler(link)
            link.write(ByteBuffer(repeating: 0, count: backlog))
            for round in 0..<4 {
                let now = Instant(nanoseconds: 0) + .milliseconds(100 * round)
                link.flush(bytes: 12_500, load: isNarrow ? .fullAndNarrow : .full, now: now)
            }
            return link.isFast
        }.get()
        #expect(isFast != isLowered)
        try await client.close()
        try await server.close()
    }
}
