import Support
import Testing
import TunnelWire

@testable import TunnelSession

@Suite struct CreditWindowTests {
    private var window = CreditWindow()

    /// Receives and consumes `bytes`, then grants credit.
    private mutating func use(_ bytes: Int, at moment: Instant, maximum: Int = 1 << 20, room: Int = 1 << 20) -> UInt32 {
        _ = self.window.receive(bytes)
        _ = self.window.take(bytes)
        return self.window.grant(now: moment, roundTrip: .milliseconds(10), maximum: maximum, room: room)
    }

    @Test mutating func notAByteMoreThanWasGiven() {
        #expect(self.window.receive(65_536) == true)
        #expect(self.window.receive(1) == false)
        #expect(self.window.outstanding == 65_536 && self.window.remaining == 0)
    }

    @Test mutating func dueWhenHalfIsTaken() {
        _ = self.window.receive(65_536)
        #expect(self.window.take(32_767) == false)
        #expect(self.window.take(1) == true)
        #expect(self.window.grant(now: .start, roundTrip: nil, maximum: 65_536, room: 0) == 32_768)
        #expect(!self.window.isDue)
    }

    @Test func aLargeWindowIsGrantedByTheMebibyte() {
        var window = CreditWindow(window: 8 << 20, remaining: 0, outstanding: 8 << 20)
        #expect([window.take((1 << 20) - 1), window.take(1)] == [false, true])
    }

    @Test mutating func whatIsNotTakenIsNotGivenAgain() {
        _ = self.window.receive(65_536)
        _ = self.window.take(40_000)
        #expect(self.window.grant(now: .start, roundTrip: nil, maximum: 65_536, room: 0) == 40_000)
        #expect(self.window.outstanding + self.window.remaining == 65_536)
    }

    @Test mutating func takingMoreThanThereIsCountsForNothing() {
        _ = self.window.receive(10)
        _ = self.window.take(1_000_000)
        #expect(self.window.outstanding == 0)
        #expect(self.window.grant(now: .start, roundTrip: nil, maximum: 65_536, room: 0) == 10)
    }

    @Test mutating func theFirstGrantNeverGrows() {
        #expect(self.use(40_000, at: .start) == 40_000)
        #expect(self.window.growth == 0)
    }

    /// A window-limited sender gets credit slightly more than one round trip after the previous grant. Mistaking that for slow
    /// consumption would cap the stream at 64 KiB per round trip forever.
    @Test(arguments: [1, 11, 20]) mutating func usedWithinTwoRoundTripsItDoubles(milliseconds: Int) {
        _ = self.use(40_000, at: .start)
        #expect(self.use(40_000, at: .ms(milliseconds)) == 40_000 + 65_536)
        #expect(self.window.window == 131_072 && self.window.growth == 65_536)
    }

    @Test mutating func usedSlowlyItStays() {
        _ = self.use(40_000, at: .start)
        #expect(self.use(40_000, at: .ms(21)) == 40_000)
        #expect(self.window.growth == 0)
    }

    @Test mutating func itNeverExceedsTheMaximum() {
        for moment in 0..<20 { _ = self.use(self.window.remaining, at: .ms(moment), maximum: 300_000) }
        #expect(self.window.window == 300_000)
    }

    @Test mutating func itTakesOnlyTheRoomThatIsLeft() {
        _ = self.use(40_000, at: .start)
        _ = self.use(40_000, at: .ms(1), room: 1000)
        #expect(self.window.growth == 1000)
        _ = self.use(40_000, at: .ms(2), room: 0)
        #expect(self.window.growth == 1000)
    }

    @Test func allWindowsTogetherStayWithinTheTotal() throws {
        var couple = try Couple { $0.windowGrowth = 200_000 }
        let ids = [try couple.openStream(), try couple.openStream(), try couple.openStream()]
        for _ in 0..<60 {
            for id in ids {
                couple.dialer.send(id, .zeros(60_000))
                try couple.exchange()
                couple.acceptor.consumed(id, 200_000)
            }
            try couple.exchange()
        }
        #expect((150_000...200_000).contains(couple.acceptor.windowGrowth))
        for id in ids { couple.acceptor.reset(id, .other) }
        #expect(couple.acceptor.windowGrowth == 0)
    }

    /// An idle stream keeps the window it grew while busy. Later streams must still be able to grow theirs.
    @Test func whatWasBusyOnceLeavesRoom() throws {
        var couple = try Couple { $0.windowGrowth = 400_000 }
        for id in [try couple.openStream(), try couple.openStream(), try couple.openStream()] {
            for _ in 0..<60 {
                couple.dialer.send(id, .zeros(60_000))
                try couple.exchange()
                couple.acceptor.consumed(id, 400_000)
                try couple.exchange()
            }
            #expect(couple.acceptor.streams[id]?.incoming.growth ?? 0 > 40_000)
        }
    }

    @Test func aStalledReaderGetsItsWindowAndNoMore() throws {
        var couple = try Couple()
        let id = try couple.openStream()
        for _ in 0..<4 { couple.dialer.send(id, .zeros(60_000)) }
        try couple.exchange()
        #expect(couple.acceptor.outstanding == 65_536)
        #expect(couple.dialer.labels() == [])
        couple.acceptor.consumed(id, 32_767)
        #expect(couple.acceptor.labels() == [])
        couple.acceptor.consumed(id, 1)
        #expect(couple.acceptor.labels() == ["CREDIT \(id)"])
    }

    @Test func noCreditForAStreamThatEndsAnyway() throws {
        var couple = try Couple()
        let id = try couple.openStream()
        couple.dialer.send(id, .zeros(50_000))
        couple.dialer.finish(id)
        try couple.exchange()
        couple.acceptor.consumed(id, 50_000)
        #expect(couple.acceptor.labels() == [])
    }
}
