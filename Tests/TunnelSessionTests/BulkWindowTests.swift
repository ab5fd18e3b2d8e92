import NIOCore
import Testing
import Timing
import TunnelWire

@testable import TunnelSession

/// A session whose streams 1 and 3 have each sent a megabyte, all of it acknowledged; 5 and 7 have sent nothing.
private struct Sender {
    var session: Session
    var now = Moment.start
    static let piece = 32_000

    init(roundTrip: Duration = .microseconds(100), _ change: (inout SessionConfiguration) -> Void = { _ in }) throws {
        self.session = try .attached(.dialer, change)
        self.now = .start + roundTrip
        try self.session.take(LinkFrames.pong(0), now: self.now)
        self.session.turn = Limits.largestData
        for _ in 0..<4 {
            let id = try self.session.open(.test)
            _ = self.written()
            try self.session.take(Peer.opened(id), Peer.credit(id, 1 << 30), now: self.now)
        }
        for id: StreamID in [1, 3] { _ = self.send(id, pieces: 40) }
        _ = try self.acknowledge()
    }

    mutating func written() -> [String] { self.session.labels(now: self.now).filter { $0 != "ACK" && $0 != "PING" } }

    mutating func send(_ id: StreamID, pieces: Int) -> [String] {
        for _ in 0..<pieces { self.session.send(id, .zeros(Self.piece)) }
        return self.written()
    }

    @discardableResult
    mutating func message(on id: StreamID = 5) -> [String] {
        self.session.send(id, .zeros(1))
        return self.written()
    }

    mutating func acknowledge(after delay: Duration = .zero) throws -> [String] {
        self.now = self.now + delay
        try self.session.take(LinkFrames.ack(self.session.sent), now: self.now)
        return self.written()
    }

    /// Whether more than one frame of bulk goes without an ACK.
    mutating func isUnbounded() -> Bool { self.send(1, pieces: 3).count { $0.hasPrefix("DATA 1") } == 3 }
}

@Suite struct BulkWindowTests {
    @Test func besideMessagesBulkGoesOneFrameForEachAck() throws {
        var sender = try Sender()
        #expect(sender.message() == ["DATA 5 1", "QUICK_ACK"])
        #expect(sender.send(1, pieces: 3) == ["DATA 1 32000"])
        #expect(sender.message() == ["DATA 5 1"])
        #expect(try sender.acknowledge() == ["DATA 1 32000"])
        #expect(try sender.acknowledge() == ["DATA 1 32000"])
    }

    /// 32 000 bytes take 512 µs at 500 Mbit/s. A large answer is a piece of a download.
    @Test(arguments: zip([1, nil, 5_000], [true, false, false]))
    func onlyADialogueLimitsTheRateOfBulk(answer: Int?, isDialogue: Bool) throws {
        var sender = try Sender()
        sender.message()
        #expect(sender.send(1, pieces: 2).count == 1)
        sender.now = sender.now + .microseconds(100)
        if let answer { try sender.session.take(Peer.data(5, answer), now: sender.now) }
        sender.message()
        #expect(try sender.acknowledge().isEmpty == isDialogue)
        guard isDialogue else { return }
        let deadline = try #require(sender.session.nextTimer)
        #expect(deadline == sender.now + .microseconds(412 + 25), "and a quarter of the dialogue's length")
        sender.now = deadline
        _ = sender.session.onTimer(now: deadline)
        #expect(try #require(sender.session.nextTimer) > deadline)
        #expect(sender.written() == ["DATA 1 32000"])
    }

    @Test func anAnswerThatIsSoonOverDoesNotWait() throws {
        var sender = try Sender()
        sender.message()
        #expect(sender.send(7, pieces: 30).count == 30)
        #expect(sender.send(1, pieces: 1) == [])
    }

    @Test func theBeginningOfATransferIsNoMessage() throws {
        var sender = try Sender()
        sender.message()
        _ = sender.send(5, pieces: 1)
        #expect(sender.isUnbounded() == true)
    }

    @Test func lastWordsDoNotWait() throws {
        var sender = try Sender()
        sender.message()
        #expect(sender.send(1, pieces: 3).count == 1)
        sender.session.liftBulkWindow()
        #expect(sender.written().count == 2)
    }

    @Test func aShortReadOfABulkStreamIsNoMessage() throws {
        var sender = try Sender()
        sender.message(on: 3)
        #expect(sender.isUnbounded() == true)
    }

    @Test func aLongLinkIsLeftAlone() throws {
        var sender = try Sender(roundTrip: .milliseconds(2))
        sender.message()
        #expect(sender.isUnbounded() == true)
    }

    @Test(arguments: zip([Duration.microseconds(500), .milliseconds(2), .milliseconds(20)], [1, 4, 1]))
    func aLinkThatMayBeShortIsMeasuredAgainAtOnce(roundTrip: Duration, pings: Int) throws {
        var session = try Session.attached(.dialer)
        var (now, sent) = (Moment.start, 0)
        repeat {
            sent += 1
            let mark = UInt64(now.nanoseconds)
            now = now + roundTrip
            try session.take(LinkFrames.pong(mark), now: now)
        } while session.labels(now: now) == ["PING"] && sent < 10
        #expect(sent == pings)
    }

    @Test func itCanBeSwitchedOff() throws {
        var sender = try Sender { $0.isLowLatency = false }
        sender.message()
        #expect(sender.isUnbounded() == true)
    }

    @Test func bulkStreamsShareTheWindow() throws {
        var sender = try Sender()
        sender.message()
        for id: StreamID in [1, 3] { _ = sender.send(id, pieces: 50) }
        let frames = try (0..<40).flatMap { _ in try sender.acknowledge() }
        #expect(frames.count == 40)
        #expect((18...22).contains(frames.count { $0.hasPrefix("DATA 1") }))
    }

    @Test func theWindowLastsAsLongAsMessagesCome() throws {
        var sender = try Sender()
        var requests = 0
        for round in 0..<1_000 {
            var frames = round.isMultiple(of: 100) ? sender.message() : []
            frames += try sender.send(1, pieces: 1) + sender.acknowledge(after: .microseconds(200))
            requests += frames.count { $0 == "QUICK_ACK" }
            #expect(sender.session.bulk.isInForce(now: sender.now))
        }
        #expect(requests == 5, "at first, and then every 50 ms")
        sender.now = sender.now + .milliseconds(31)
        #expect(sender.isUnbounded() == true)
    }

    /// A busy peer, and one that does not know QUICK_ACK.
    @Test(arguments: zip([Duration.milliseconds(1), .milliseconds(20)], [60...120, 240...320]))
    func slowAcksLiftTheWindowMostOfTheTime(delay: Duration, milliseconds: ClosedRange<Int64>) throws {
        var sender = try Sender()
        var bounded = Duration.zero
        while sender.now < .ms(3_000) {
            sender.message()
            if !sender.isUnbounded() { bounded += delay }
            _ = try sender.acknowledge(after: delay)
        }
        #expect(milliseconds.contains(bounded.wholeMilliseconds), "three tries")
    }

    /// Lifted, it would stay so for a second, in which every message waits behind megabytes.
    @Test func aPeerThatStallsOnceDoesNotLiftTheWindow() throws {
        var sender = try Sender()
        sender.message()
        #expect(sender.send(1, pieces: 5).count == 1)
        for _ in 0..<8 {
            sender.now = sender.now + .milliseconds(5)
            #expect(sender.message().filter { $0.hasPrefix("DATA") } == ["DATA 5 1"])
        }
        #expect(try sender.acknowledge() == ["DATA 1 32000"])
    }

    @Test func aNewLinkTakesWhatWaitedAndTheEndBehindIt() throws {
        var sender = try Sender()
        sender.message()
        _ = sender.send(1, pieces: 3)
        sender.session.finish(1)
        sender.session.detach(now: sender.now)
        try sender.session.attach(peerReceived: sender.session.sent, now: sender.now)
        #expect(sender.written() == ["DATA 1 32000", "DATA 1 32000", "FIN 1"])
    }

    @Test func aReceiverAcknowledgesSoonerForAWhile() throws {
        var couple = try Couple()
        let id = try couple.openStream()
        try couple.acceptor.take(Peer.data(id, 20_000))
        #expect(couple.acceptor.labels() == [])
        try couple.acceptor.take(LinkFrames.quickAck)
        #expect(couple.acceptor.labels() == ["ACK"])
        try couple.acceptor.take(Peer.data(id, 20_000), now: .ms(99))
        #expect(couple.acceptor.labels(now: .ms(99)) == ["ACK"])
        try couple.acceptor.take(Peer.data(id, 20_000), now: .ms(100))
        #expect(couple.acceptor.labels(now: .ms(100)) == [])
    }
}
