import NIOCore
import NIOPosix
import Testing

@testable import Workloads

extension LoadTests {
    /// TLS never delivers a damaged record, so its errors must be counted instead.
    @Test("a byte changed inside TLS is an integrity error", arguments: [true, false])
    func aChangedByte(isForLoad: Bool) async throws {
        let records = try Records()
        let (apiserver, notes) = try await Self.apiserver(records, "apiserver-1")
        let relay = try await ChangingRelay.start(to: apiserver.address, isForDialer: isForLoad)
        var plan = Self.plan(relay.localAddress ?? apiserver.address)
        // Only large transfers reach the byte that is changed.
        (plan.traffic.watches, plan.traffic.execs) = (0, 0)
        let load = try await LoadRun(plan, recorder: try records.recorder("worker-1"))
        try await Task.sleep(for: .seconds(2))
        try await load.stop()
        try await relay.close()
        try await apiserver.stop()
        notes.finish()
        let harms = (try records.all("worker-1") + records.all("apiserver-1")).filter { $0.what == .harm }
        #expect(!harms.isEmpty && harms.allSatisfy { $0.harm == .corrupt })
        #expect(harms.contains { $0.who == (isForLoad ? "worker-1" : "apiserver-1") })
    }
}

/// Relays connections and corrupts one byte of each, at offset 64 KiB.
private final class ChangingRelay: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    private let other: any Channel
    /// Bytes left before the corrupted one; nil if none is to be corrupted.
    private var left: Int?

    /// - Parameter isForDialer: whether to corrupt the data sent to the dialer, or the data sent by it.
    static func start(to target: SocketAddress, isForDialer: Bool) async throws -> any Channel {
        try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .childChannelInitializer { near in
                ClientBootstrap(group: near.eventLoop).connect(to: target).flatMapThrowing { far in
                    try near.pipeline.syncOperations.addHandler(ChangingRelay(to: far, after: isForDialer ? nil : 65_536))
                    try far.pipeline.syncOperations.addHandler(ChangingRelay(to: near, after: isForDialer ? 65_536 : nil))
                }
            }
            .bind(host: "127.0.0.1", port: 0).get()
    }

    private init(to other: any Channel, after left: Int?) {
        self.other = other
        self.left = left
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var bytes = self.unwrapInboundIn(data)
        if let left, bytes.readableBytes > left, let byte = bytes.getInteger(at: bytes.readerIndex + left, as: UInt8.self) {
            bytes.setInteger(~byte, at: bytes.readerIndex + left)
            self.left = nil
        } else if let left {
            self.left = left - bytes.readableBytes
        }
        self.other.writeAndFlush(bytes, promise: nil)
    }

    func channelInactive(context: ChannelHandlerContext) { self.other.close(promise: nil) }
}
