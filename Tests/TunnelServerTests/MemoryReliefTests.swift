import Testing
import TunnelSession

@testable import TunnelServer

/// Which session is ended when memory runs out, and when none is.
@Suite struct MemoryReliefTests {
    private func isHoarder(_ megabytes: Int, of limit: Int = 512) -> Bool {
        MemoryRelief.isHoarder(megabytes << 20, limit: limit << 20, SessionConfiguration())
    }

    @Test func anOrdinaryShareIsNoReason() {
        #expect(self.isHoarder(300) && self.isHoarder(65))
        #expect(!self.isHoarder(64))
        // One fast transfer fills its replay buffer and its windows, 16 MiB each, which may use up a small budget.
        #expect(!self.isHoarder(32, of: 16))
    }

    /// Each loop sees only its own clients; the largest overall is chosen, whichever loop samples first.
    @Test func theLargestOfAllLoopsGoes() {
        var relief = MemoryRelief()
        let looks = (1...7).flatMap { _ in
            [relief.look(at: .exhausted, loop: 1, largest: 70), relief.look(at: .exhausted, loop: 0, largest: 300)]
        }
        // In the fifth second; the next client gets another five.
        #expect(looks.indices.filter { looks[$0] } == [9])
    }

    @Test func aMomentOfPressureIsNoReason() {
        var relief = MemoryRelief()
        let looks = [MemoryPressure.busy, .busy, .exhausted, .exhausted, .none, .busy].map {
            relief.look(at: $0, loop: 0, largest: 300)
        }
        #expect(!looks.contains(true))
    }
}
