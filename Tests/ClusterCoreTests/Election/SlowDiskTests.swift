import Support
import Testing
import TunnelWire

@testable import ClusterCore

@Suite struct SlowDiskTests {
    /// Two of three servers are left, and one takes longer to persist a vote than a candidate's initial timeout. Each new term
    /// would restart that write.
    @Test(arguments: 1...10 as ClosedRange<UInt64>) func twoOfThreeFindALeader(seed: UInt64) {
        var world = AgreementWorld(seed: seed, keepsLog: false)
        let names = ["A", "B", "C"]
        for name in names { world.add(name, bootstrapPeers: names) }
        for name in names { world.start(name) }
        for _ in 0..<200 where Self.leader(in: world) == nil {
            for name in names { world.advance(name, by: .milliseconds(50)) }
            world.settle()
        }
        guard let old = Self.leader(in: world) else {
            Issue.record("there is no initial leader")
            return
        }
        let left = names.filter { $0 != old }
        for name in left { world.unlink(old, name, .broken) }
        world.crash(old)
        var waiting = 0
        for _ in 0..<400 where Self.leader(in: world) == nil {
            for name in left { world.advance(name, by: .milliseconds(50)) }
            while let envelope = world.envelopes.first {
                world.envelopes.removeFirst()
                world.deliver(envelope)
                world.store(left[0])
            }
            world.store(left[0])
            // The other one takes 400 ms for each record.
            waiting = world.places[left[1]]?.unstored.isEmpty == true ? 0 : waiting + 1
            if waiting >= 8 {
                world.store(left[1], count: 1)
                waiting = 0
            }
        }
        #expect(Self.leader(in: world) != nil)
    }

    private static func leader(in world: AgreementWorld) -> ServerName? {
        world.names.first { world.node($0)?.leadership.role == .leader && world.node($0)?.leadership.isServing == true }
    }

    /// While a disk hangs, the steps that wait for it are repeated every second.
    @Test func whatIsSaidAgainWaitsOnce() {
        var queue = StoreQueue()
        let mark = StoreQueue.Mark(generation: 1, term: 1, votedFor: nil, ballot: .zero, settled: .zero, era: .first)
        let ticket = queue.ticket(mark).number
        for _ in 0..<1_000 { queue.wait(for: ticket, term: 1, .assignments([.wantRound])) }
        queue.wait(for: ticket, term: 1, .assignments([.settled]))
        queue.stored(ticket)
        var steps = 0
        while queue.next() != nil { steps += 1 }
        #expect(steps == 2)
    }
}
