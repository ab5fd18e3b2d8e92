import NIOCore
import NIOPosix
import Testing

@testable import TunnelTransport

@Suite(.timeLimit(.minutes(1))) struct SendQueueTests {
    /// The receiver does not read, so its window closes and further writes stay in the sender's kernel.
    @Test func whatAFullReceiverDoesNotTakeIsUnsent() async throws {
        let group = MultiThreadedEventLoopGroup.singleton
        let server = try await ServerBootstrap(group: group)
            .childChannelOption(.autoRead, value: false)
            .bind(host: "127.0.0.1", port: 0).get()
        let client = try await ClientBootstrap(group: group).connect(to: try #require(server.localAddress)).get()
        let before = try await client.eventLoop.submit { SendQueue.unsent(of: client) }.get()
        #expect(before == 0)
        let after = try await client.eventLoop.submit {
            var bytes = ByteBuffer()
            bytes.writeWithUnsafeMutableBytes(minimumWritableBytes: 8 << 20) { $0.count }
            client.writeAndFlush(bytes, promise: nil)
            return SendQueue.unsent(of: client)
        }.get()
        #expect(try #require(after) > 0)
        try await client.close()
        let closed = try await client.eventLoop.submit { SendQueue.unsent(of: client) }.get()
        #expect(closed == nil)
        try await server.close()
    }
}
