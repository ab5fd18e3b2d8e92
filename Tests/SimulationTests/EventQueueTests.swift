import Support
import Testing

@testable import Simulation

@Suite("The event queue")
struct EventQueueTests {
    @Test("pops the earliest event first, and ties in insertion order")
    func order() {
        var queue = EventQueue<Int>()
        var random = SeededGenerator(seed: 7)
        var expected: [(at: Int64, event: Int)] = []
        for event in 0..<2_000 {
            let at = Int64(random.below(300))
            queue.push(event, at: at)
            expected.append((at, event))
        }
        expected.sort { ($0.at, $0.event) < ($1.at, $1.event) }
        for next in expected {
            #expect(queue.nextAt == next.at)
            let popped = queue.pop()
            #expect(popped?.at == next.at)
            #expect(popped?.event == next.event)
        }
        #expect(queue.pop() == nil)
        #expect(queue.isEmpty)
    }

    @Test("keeps its order when pushes and pops are interleaved")
    func mixed() {
        var queue = EventQueue<Int64>()
        var random = SeededGenerator(seed: 11)
        var now: Int64 = 0
        for _ in 0..<5_000 {
            let at = now + Int64(random.below(50))
            queue.push(at, at: at)
            if random.chance(0.5), let (at, event) = queue.pop() {
                #expect(at >= now)
                #expect(at == event)
                now = at
            }
        }
        while let (at, _) = queue.pop() {
            #expect(at >= now)
            now = at
        }
    }
}
