import NIOCore
import NIOPosix
import Synchronization
import Testing

@testable import Workloads

@Suite("Streams that write in turns")
struct PatternTurnsTests {
    @Test("the loop comes to its sockets, though all writes together take longer than the time between two of them")
    func slowWrites() async throws {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let loop = group.any()
        let isOver = Mutex(false)
        let turns = Mutex(0)
        let connected = Mutex(false)
        loop.execute {
            let common = PatternTurns(on: loop)
            for _ in 1...8 {
                SlowWriter(loop, common, isOver: { isOver.withLock { $0 } }, onWrite: { turns.withLock { $0 += 1 } }).schedule()
            }
        }
        try await until { turns.withLock { $0 } > 20 }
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

/// Needs 2 ms for each write, and is to write again 1 ms later.
private final class SlowWriter {
    private let loop: any EventLoop
    private let turns: PatternTurns
    private let isOver: () -> Bool
    private let onWrite: () -> Void

    init(_ loop: any EventLoop, _ turns: PatternTurns, isOver: @escaping () -> Bool, onWrite: @escaping () -> Void) {
        (self.loop, self.turns, self.isOver, self.onWrite) = (loop, turns, isOver, onWrite)
    }

    func schedule() {
        guard !isOver() else { return }
        loop.assumeIsolated().scheduleTask(in: .milliseconds(1)) { self.turns.take { self.write() } }
    }

    private func write() {
        let end = NIODeadline.now() + .milliseconds(2)
        while .now() < end {}
        onWrite()
        schedule()
    }
}
