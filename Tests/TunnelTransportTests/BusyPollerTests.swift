import CoreMetrics
import NIOCore
import NIOPosix
import Synchronization
import Testing

@testable import TunnelTransport

/// A real event loop with a poller, whose turns are counted.
private final class PollingLoop: Sendable {
    private final class Tally: CounterHandler, NIOEventLoopMetricsDelegate {
        private let count = Atomic<Int64>(0)
        var value: Int64 { self.count.load(ordering: .relaxed) }

        func increment(by amount: Int64) { self.count.wrappingAdd(amount, ordering: .relaxed) }
        func reset() {}
        func processedTick(info: NIOEventLoopTickInfo) { self.increment(by: 1) }
    }

    let group: MultiThreadedEventLoopGroup
    private let poller: NIOLoopBound<BusyPoller>
    private let (turns, idleTurns) = (Tally(), Tally())

    init() async throws {
        self.group = MultiThreadedEventLoopGroup(numberOfThreads: 1, metricsDelegate: self.turns)
        let loop = self.group.next()
        let counter = Counter(label: "idle", dimensions: [], handler: self.idleTurns)
        self.poller = try await loop.run {
            let poller = BusyPoller(eventLoop: loop, idleTurns: counter)
            poller.start { Issue.record($0) }
            return NIOLoopBound(poller, eventLoop: loop)
        }
    }

    /// Tells the poller of messages until it has polled for the next.
    func makePoll() async throws {
        let before = self.idleTurns.value
        try await eventually("it polls") {
            try await self.group.next().run { for _ in 0..<1_000 { self.poller.value.message() } }
            return self.idleTurns.value > before
        }
    }

    func whenAsleep() async throws {
        try await eventually("the loop sleeps") {
            let before = self.turns.value
            try await Task.sleep(for: .milliseconds(100))
            return self.turns.value == before
        }
    }
}

@Suite(.enabled(if: !CPUQuota.isSet, "nothing polls under a CPU quota")) struct BusyPollerTests {
    @Test func aLoopPollsAfterMessagesAndSleepsWhenNoneComes() async throws {
        let loop = try await PollingLoop()
        for _ in 0..<3 {
            try await loop.whenAsleep()
            try await loop.makePoll()
        }
        try await loop.group.shutdownGracefully()
    }
}
