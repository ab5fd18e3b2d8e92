import NIOCore
import Support
import Testing

@testable import TunnelTransport

@Suite struct HandshakeGateTests {
    private func ticket(_ outcome: PendingHandshakes.Outcome) -> UInt64? {
        switch outcome {
        case .admitted(let ticket), .waiting(let ticket): ticket
        case .refused: nil
        }
    }

    private func isAdmitted(_ outcome: PendingHandshakes.Outcome) -> Bool { if case .admitted = outcome { true } else { false } }
    private func isRefused(_ outcome: PendingHandshakes.Outcome) -> Bool { if case .refused = outcome { true } else { false } }

    @Test func oneSourceGetsItsShareAndTheRestWaits() throws {
        var pending = PendingHandshakes(limit: 10, perSource: 3, waiting: 2)
        for _ in 0..<3 { #expect(self.isAdmitted(pending.enter(source: "a") {})) }
        for _ in 0..<2 { #expect(!self.isAdmitted(pending.enter(source: "a") {})) }
        #expect(pending.active == 3 && pending.queue.count == 2)
        // The queue is full, but another source still has room.
        #expect(self.isRefused(pending.enter(source: "a") {}))
        #expect(self.isAdmitted(pending.enter(source: "b") {}))
    }

    @Test func theFirstThatFitsTakesAFreePlace() throws {
        let order = Log<String>()
        var pending = PendingHandshakes(limit: 2, perSource: 1, waiting: 9)
        let (a, b) = (self.ticket(pending.enter(source: "a") {}), self.ticket(pending.enter(source: "b") {}))
        for source in ["a", "b", "a", "c"] { _ = pending.enter(source: source) { order.add(source) } }
        // b leaves: the a at the head of the queue does not fit, but the b behind it does.
        for proceed in pending.leave(try #require(b)) { proceed() }
        #expect(order.entries == ["b"])
        for proceed in pending.leave(try #require(a)) { proceed() }
        #expect(order.entries == ["b", "a"])
        #expect(pending.active == 2 && pending.queue.map(\.source) == ["a", "c"])
    }

    @Test func whoeverWaitsMayLeaveAndLeavesOnce() throws {
        var pending = PendingHandshakes(limit: 1, perSource: 1, waiting: 9)
        let inside = try #require(self.ticket(pending.enter(source: "a") {}))
        let waiting = try #require(self.ticket(pending.enter(source: "a") {}))
        #expect(pending.leave(waiting).isEmpty && pending.queue.isEmpty && pending.active == 1)
        #expect(pending.leave(inside).isEmpty && pending.active == 0)
        #expect(pending.leave(inside).isEmpty && pending.active == 0)
        #expect(self.isAdmitted(pending.enter(source: "a") {}))
    }

    /// A peer that holds many connections open locks out neither its own address nor, when it has every slot, other addresses.
    @Test func aNewcomerGetsThePlaceOfTheLongestSilent() throws {
        let (evicted, time) = (Log<Int>(), { NIODeadline.uptimeNanoseconds($0 * 1_000_000) })
        var pending = PendingHandshakes(limit: 4, perSource: 3, waiting: 9, evictAfter: .milliseconds(500))
        let enter = { (pending: inout PendingHandshakes, source: String, at: UInt64, number: Int) in
            pending.enter(source: source, now: time(at), proceed: {}, evict: { evicted.add(number) })
        }
        let first = try #require(self.ticket(enter(&pending, "a", 0, 1)))
        for number in 2...3 { #expect(self.isAdmitted(enter(&pending, "a", UInt64(number) * 100, number))) }
        pending.receivedClientHello(first)
        // No connection has been idle for long enough.
        #expect(!self.isAdmitted(enter(&pending, "a", 600, 4)))
        // The second has, and is evicted although the fourth is still queued. Another address has its own slot.
        #expect(self.isAdmitted(enter(&pending, "a", 800, 5)) && self.isAdmitted(enter(&pending, "b", 800, 6)))
        pending.evicted?()
        #expect(evicted.entries == [2] && pending.active == 4 && pending.queue.count == 1)
        // All slots are taken: an idle connection is evicted, whatever its address.
        #expect(self.isAdmitted(enter(&pending, "c", 900, 7)))
        pending.evicted?()
        #expect(evicted.entries == [2, 3] && pending.active == 4)
    }

    @Test func aHigherLimitLetsInWhoWaits() {
        let count = Log<Void>()
        var pending = PendingHandshakes(limit: 1, perSource: 64, waiting: 9)
        for _ in 0..<5 { _ = pending.enter(source: "a") { count.add(()) } }
        for proceed in pending.setLimit(4) { proceed() }
        #expect(count.count == 3 && pending.active == 4 && pending.queue.count == 1)
        #expect(pending.setLimit(2).isEmpty && pending.active == 4)
    }

    /// Any order of arrivals and departures respects the limits and loses no connection.
    @Test(arguments: UInt64(1)...20) func anyOrderKeepsTheBounds(seed: UInt64) {
        var rng = SeededGenerator(seed: seed)
        var pending = PendingHandshakes(limit: 6, perSource: 3, waiting: 8)
        var tickets: [UInt64] = []
        for _ in 0..<500 {
            if Bool.random(using: &rng) || tickets.isEmpty {
                let source = "source \(Int.random(in: 0..<4, using: &rng))"
                if let ticket = self.ticket(pending.enter(source: source) {}) { tickets.append(ticket) }
            } else {
                _ = pending.leave(tickets.remove(at: Int.random(in: 0..<tickets.count, using: &rng)))
            }
            #expect(pending.active <= 6 && pending.queue.count <= 8)
            #expect(pending.active + pending.queue.count == tickets.count)
        }
        for ticket in tickets { _ = pending.leave(ticket) }
        #expect(pending.active == 0 && pending.queue.isEmpty)
    }
}

@Suite struct PlacementTests {
    @Test func theHostNameCarriesTheKey() {
        for index in 0..<1_000 {
            let name = "worker-\(index).site-\(index % 7)"
            let hostName = Placement.hostName(client: name)
            #expect(Placement.key(hostName: hostName) == Placement.key(client: name))
            #expect(!hostName.contains("worker") && hostName.utf8.count <= 14)
        }
    }

    @Test func otherHostNamesCarryNone() {
        for name in ["", "p.gotunnel", "pxyz.gotunnel", "p10000.gotunnel", "p1.example.org", "1.gotunnel", "p-1.gotunnel"] {
            #expect(Placement.key(hostName: name) == nil, "\(name)")
        }
    }

    @Test func namesAreSpreadOverTheLoops() {
        var counts = [Int](repeating: 0, count: 4)
        for index in 0..<4_000 { counts[Placement.loop(key: Placement.key(client: "worker-\(index)"), count: 4)] += 1 }
        #expect(counts.allSatisfy { (800...1_200).contains($0) }, "\(counts)")
        #expect(Placement.loop(key: 12_345, count: 1) == 0 && Placement.loop(key: 12_345, count: 0) == 0)
    }
}
