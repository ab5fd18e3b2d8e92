import NIOCore
import NIOEmbedded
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
}
