import NIOCore
import NIOEmbedded
import Support
import Testing
import TunnelTransport

@Suite struct TimerQueueTests {
    private static func instant(milliseconds: Int) -> Instant { Instant(nanoseconds: Int64(milliseconds) * 1_000_000) }

    @Test(arguments: 1...5) func everyTimerFiresOnceAtItsLastDeadline(seed: UInt64) {
        var rng = SeededGenerator(seed: seed)
        let loop = EmbeddedEventLoop()
        let queue = TimerQueue(eventLoop: loop)
        let timers = (0..<600).map { _ in TimerQueue.Timer() }
        var due: [Int: Int] = [:]
        var fired: Set<Int> = []
        for now in 1...300 {
            for _ in 0..<20 {
                let index = Int.random(in: timers.indices, using: &rng)
                due[index] = Int.random(in: 0..<4, using: &rng) == 0 ? nil : now + Int.random(in: 0..<60, using: &rng)
                if let deadline = due[index] {
                    queue.set(timers[index], at: Self.instant(milliseconds: deadline)) { #expect(fired.insert(index).inserted) }
                } else {
                    queue.cancel(timers[index])
                }
            }
            fired = []
            loop.advanceTime(by: .milliseconds(1))
            #expect(fired == Set(due.filter { $0.value == now }.keys))
            due = due.filter { $0.value > now }
        }
        #expect(timers.indices.allSatisfy { timers[$0].deadline == due[$0].map(Self.instant) })
    }

    @Test func aLargeBatchAndTimersSetByAnActionAllFire() {
        let loop = EmbeddedEventLoop()
        let queue = TimerQueue(eventLoop: loop)
        var count = 0
        for timer in (0..<1_000).map({ _ in TimerQueue.Timer() }) {
            queue.set(timer, at: Self.instant(milliseconds: 1)) {
                queue.set(timer, at: Self.instant(milliseconds: 2)) { count += 1 }
            }
        }
        loop.advanceTime(by: .milliseconds(1))
        #expect(count == 0)
        loop.advanceTime(by: .milliseconds(1))
        #expect(count == 1_000)
    }
}
