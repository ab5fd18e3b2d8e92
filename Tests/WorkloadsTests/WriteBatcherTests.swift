import NIOCore
import NIOPosix
import Synchronization
import Testing

@testable import Workloads

@Suite("Batched writes")
struct WriteBatcherTests {
    @Test("the event loop still polls its sockets when the writes take longer than their interval")
    func slowWrites() async throws {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let loop = group.any()
        let isOver = Mutex(false)
        let writes = Mutex(0)
        let connected = Mutex(false)
        loop.execute {
            let common = WriteBatcher(on: loop)
            for _ in 1...8 {
                SlowWriter(loop, common, isOver: { isOver.withLock { $0 } }, onWrite: { writes.withLock { $0 += 1 } }).schedule()
            }
        }
        try await until { writes.withLock { $0 } > 20 }
        let listener = try await Listener.start { _ in }
        ClientBootstrap(group: loop).connect(to: listener.address).whenSuccess { channel in
            connected.withLock { $0 = true }
            channel.close(promise: nil)
        }
        let result = await Task { try await until { connected.withLock { $0 } } }.result
        isOver.withLock { $0 = true }
        try await listener.stop()
        try await group.shutdownGracefully()
        try result.get()
    }
}

/// Each write takes 2 ms, and the next is due 1 ms later.
private final class SlowWriter {
    private let loop: any EventLoop
    private let batcher: WriteBatcher
    private let isOver: () -> Bool
    private let onWrite: () -> Void

    init(_ loop: any EventLoop, _ batcher: WriteBatcher, isOver: @escaping () -> Bool, onWrite: @escaping () -> Void) {
        (self.loop, self.batcher, self.isOver, self.onWrite) = (loop, batcher, isOver, onWrite)
    }

    func schedule() {
        guard !isOver() else { return }
        loop.assumeIsolated().scheduleTask(in: .milliseconds(1)) { self.batcher.enqueue { self.write() } }
    }

    private func write() {
        let end = NIODeadline.now() + .milliseconds(2)
        while .now() < end {}
        onWrite()
        schedule()
    }
}
