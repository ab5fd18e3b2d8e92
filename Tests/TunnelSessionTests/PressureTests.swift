import NIOCore
import Testing
import TunnelWire

@testable import TunnelSession

/// Limits on memory and streams, and draining.
@Suite struct PressureTests {
    @Test func busyRefusesStreamsOfEitherSide() throws {
        var couple = try Couple()
        let old = try couple.openStream()
        couple.acceptor.pressure = .busy
        let refusal = #expect(throws: Refusal.self) { try couple.acceptor.open(.test) }
        #expect(refusal?.reason == "the memory budget is nearly exhausted")
        let id = try couple.dialer.open(.test)
        try couple.exchange()
        #expect(couple.dialerEvents == ["refused \(id) busy"])
        #expect(couple.acceptorEvents == [] && couple.acceptor.streamCount == 1)
        couple.dialer.send(old, .zeros(40_000))
        try couple.exchange()
        couple.acceptor.consumed(old, 40_000)
        #expect(couple.acceptor.labels() == ["CREDIT \(old)"], "busy does not touch what is open")
    }

    /// A program that consumes everything leaves nothing buffered; one that does not gets no more credit.
    @Test func exhaustedGivesCreditForWhatIsTakenWhole() throws {
        var couple = try Couple()
        let id = try couple.openStream()
        couple.acceptor.pressure = .exhausted
        for _ in 0..<3 { couple.dialer.send(id, .zeros(40_000)) }
        try couple.exchange()
        couple.acceptor.consumed(id, 40_000)
        try couple.exchange()
        #expect(couple.acceptorEvents == [])
        couple.acceptor.consumed(id, 25_536)
        try couple.exchange()
        #expect(couple.acceptorEvents == ["data \(id) 14464", "data \(id) 40000"])
    }

    /// Credit withheld under memory pressure is due with the next consumed byte.
    @Test func creditComesBackWithMemory() throws {
        var couple = try Couple()
        let id = try couple.openStream()
        couple.acceptor.pressure = .exhausted
        for _ in 0..<3 { couple.dialer.send(id, .zeros(40_000)) }
        try couple.exchange()
        couple.acceptor.consumed(id, 40_000)
        try couple.exchange()
        couple.acceptor.pressure = .none
        couple.acceptor.consumed(id, 1)
        try couple.exchange()
        #expect(couple.acceptorEvents == ["data \(id) 14464", "data \(id) 25537"])
    }

    /// Other sessions may hold their memory indefinitely, which must not stall a session that holds little.
    @Test func exhaustedReadsSourcesOfASessionThatHoldsLittle() throws {
        var couple = try Couple()
        let (one, other) = (try couple.openStream(), try couple.openStream())
        couple.acceptor.pressure = .exhausted
        #expect(couple.acceptor.nextWantingRead() == one)
        for _ in 0..<2 { couple.acceptor.send(one, .zeros(65_536)) }
        #expect(couple.acceptor.nextWantingRead() == nil)
        // Sent, and then acknowledged.
        for _ in 0..<2 { try couple.pass(20) }
        #expect(couple.acceptor.allWantingRead() == [other], "one buffer waits for credit, which is little")
    }

    /// What a relay consumes is held by another session of the process. The relay gets credit as soon as memory is available,
    /// even if it consumes nothing more.
    @Test func exhaustedGivesRelaysNoCreditUntilThereIsMemory() throws {
        var couple = try Couple()
        let id = try couple.openStream()
        couple.acceptor.markRelay(id)
        couple.acceptor.pressure = .exhausted
        for _ in 0..<3 { couple.dialer.send(id, .zeros(40_000)) }
        try couple.exchange()
        couple.acceptor.consumed(id, 65_536)
        try couple.pass(20)
        #expect(couple.acceptorEvents == [])
        couple.acceptor.pressure = .none
        try couple.exchange()
        #expect(couple.acceptorEvents == ["data \(id) 14464", "data \(id) 40000"])
    }

    /// Memory is available again, but other streams have just used up the bandwidth limit.
    @Test func creditThatWaitedForMemoryComesWithTheNextBandwidth() throws {
        var session = try Session.attached(.acceptor) { $0.bandwidth = 100_000 }
        let (busy, relay) = (StreamID(1), StreamID(3))
        try session.take(Peer.open(busy), Peer.open(relay))
        for id in [busy, relay] { session.opened(id) }
        session.markRelay(relay)
        try session.take(Peer.data(busy, 40_000), Peer.data(busy, 25_536), Peer.data(relay, 40_000))
        _ = session.frames(now: .ms(30))
        session.pressure = .exhausted
        session.consumed(relay, 40_000)
        session.consumed(busy, 65_536)
        #expect(session.labels(now: .ms(30)) == ["CREDIT \(busy)"])
        session.pressure = .none
        #expect(session.labels(now: .ms(30)) == [])
        let due = try #require(session.nextTimer)
        _ = session.onTimer(now: due)
        #expect(due < .ms(100) && session.labels(now: due) == ["CREDIT \(relay)"])
    }

    /// All the data that either end holds is waiting for credit from the other.
    @Test func twoFullEndsDoNotWaitForEachOther() throws {
        var couple = try Couple()
        let ids = try (0..<16).map { _ in try couple.openStream() }
        (couple.dialer.pressure, couple.acceptor.pressure) = (.exhausted, .exhausted)
        for id in ids {
            for _ in 0..<3 {
                couple.dialer.send(id, .zeros(60_000))
                couple.acceptor.send(id, .zeros(60_000))
            }
        }
        var taken = 0
        for _ in 0..<20 {
            try couple.pass(20)
            for id in ids {
                let here = couple.dialer.streams[id]?.incoming.outstanding ?? 0
                let there = couple.acceptor.streams[id]?.incoming.outstanding ?? 0
                couple.dialer.consumed(id, here)
                couple.acceptor.consumed(id, there)
                taken += here + there
            }
        }
        #expect(taken == 2 * 16 * 180_000)
    }

    /// A relay's pending data is held by the session it came from, so that memory is only freed by reading the relay.
    @Test func exhaustedStillReadsRelays() throws {
        var couple = try Couple()
        let (program, relay, full) = (try couple.openStream(), try couple.openStream(), try couple.openStream())
        for _ in 0..<3 { couple.acceptor.send(full, .zeros(65_536)) }
        // A stream may be marked as a relay only after it has started waiting.
        couple.acceptor.markRelay(relay)
        couple.acceptor.pressure = .exhausted
        #expect(couple.acceptor.allWantingRead() == [relay])
        for _ in 0..<3 {
            let mayReadOn = couple.acceptor.send(relay, .zeros(100))
            #expect(mayReadOn, "they are few")
            try couple.pass(20)
        }
        couple.acceptor.send(relay, .zeros(10_000))
        try couple.pass(20)
        #expect(couple.acceptor.allWantingRead() == [relay])
        couple.acceptor.pressure = .none
        #expect(couple.acceptor.allWantingRead() == [program])
    }

    @Test func theStreamLimitCountsBothDirections() throws {
        var couple = try Couple { $0.streams = 2 }
        let mine = try couple.openStream()
        _ = try couple.acceptor.open(.test)
        try couple.exchange()
        let atDialer = #expect(throws: Refusal.self) { try couple.dialer.open(.test) }
        #expect(atDialer?.reason == "the session has reached its limit of 2 streams")
        let atAcceptor = #expect(throws: Refusal.self) { try couple.acceptor.open(.test) }
        #expect(atAcceptor?.reason == "the session has reached its limit of 2 streams")
        couple.dialer.reset(mine, .cancelled)
        let next = try couple.dialer.open(.test)
        try couple.exchange()
        #expect(couple.dialerEvents == ["accepted \(next)"])
    }

    @Test func aPeerBeyondTheLimitIsRefused() throws {
        var session = try Session.attached(.acceptor) { $0.streams = 1 }
        #expect(try session.take(Peer.open(1), Peer.open(3)) == ["open 1"])
        #expect(session.labels() == ["ACCEPTED 1", "REFUSED 3"])
    }

    /// Services flap while the peer has no link: each list replaces the previous one.
    @Test func whatIsReplacedBeforeItIsSentIsNoFlood() throws {
        var couple = try Couple()
        couple.dialer.detach(now: couple.now)
        couple.acceptor.detach(now: couple.now)
        let services = (0..<200).map {
            ServiceAnnouncement(name: "a-service-with-a-name-\($0)", isHealthy: true, mayHedgeDial: false)
        }
        for _ in 0..<400 { couple.acceptor.send(.services(Services(services))) }
        #expect(couple.acceptor.heldBytes < 20_000)
        try couple.resume()
        try couple.exchange()
        #expect(couple.dialerEvents.count == 1)
    }

    @Test func goAwayEndsOpeningAndCanBeCalledOff() throws {
        var couple = try Couple()
        let crossing = try couple.dialer.open(.test)
        couple.acceptor.drain(deadline: .seconds(5), reason: "restart")
        try couple.exchange()
        #expect(couple.dialerEvents == ["go away", "refused \(crossing) draining"])
        #expect(couple.dialer.isPeerDraining && couple.acceptor.isDraining)
        let refusal = #expect(throws: Refusal.self) { try couple.dialer.open(.test) }
        #expect(refusal?.code == .draining)
        let other = try couple.acceptor.open(.test)
        try couple.exchange()
        #expect(couple.acceptorEvents == ["accepted \(other)"], "the other direction goes on")
        couple.acceptor.undrain()
        try couple.exchange()
        #expect(couple.dialerEvents == ["come back"])
        _ = try couple.openStream()
    }

    @Test func aDrainWithoutTimeIsStillADrain() throws {
        var couple = try Couple()
        couple.acceptor.drain(deadline: .zero, reason: "now")
        try couple.exchange()
        #expect(couple.dialer.isPeerDraining)
    }

    @Test func oldStreamsSurviveADrain() throws {
        var couple = try Couple()
        let id = try couple.openStream()
        couple.acceptor.drain(deadline: .seconds(5), reason: "restart")
        couple.dialer.send(id, .zeros(10))
        try couple.exchange()
        #expect(couple.acceptorEvents == ["data \(id) 10"])
    }

    /// Programs that keep retrying while there is no link must neither exhaust memory nor end the session.
    @Test func openingWithoutALinkIsBounded() throws {
        var couple = try Couple()
        couple.dialer.detach(now: .start)
        couple.acceptor.detach(now: .start)
        var refused = 0
        var opened: [StreamID] = []
        for _ in 0..<20_000 {
            do { try opened.append(couple.dialer.open(.test)) } catch { refused += 1 }
        }
        #expect(refused > 0)
        #expect(couple.dialer.heldBytes <= 600_000 && couple.dialer.heldBytes >= 500_000)
        // Unsent OPENs are withdrawn completely, so retries cost nothing either.
        for id in opened { couple.dialer.reset(id, .cancelled) }
        #expect(couple.dialer.heldBytes == 0 && couple.dialer.streamCount == 0)
        for _ in 0..<20_000 { couple.dialer.reset(try couple.dialer.open(.test), .cancelled) }
        #expect(couple.dialer.heldBytes == 0)
        try couple.acceptor.attach(peerReceived: 0, now: .start)
        try couple.dialer.attach(peerReceived: 0, now: .start)
        try couple.exchange()
        try couple.pass(20)
        #expect(couple.dialer.heldBytes == 0 && couple.dialer.streamCount == 0 && couple.acceptor.streamCount == 0)
        _ = try couple.openStream()
    }

    /// A stalled reader ties up only its own window, however small the replay buffers are.
    @Test(arguments: [1, 100_000, 16 << 20])
    func aStalledReaderStopsNobody(replayBuffer: Int) throws {
        var couple = try Couple { $0.replayBuffer = replayBuffer }
        let stalled = try couple.openStream()
        for _ in 0..<4 { couple.dialer.send(stalled, .zeros(60_000)) }
        let bulk = try couple.openStream()
        var taken = 0
        for _ in 0..<100 {
            couple.dialer.send(bulk, .zeros(60_000))
            try couple.pass(20)
            let here = couple.acceptor.streams[bulk]?.incoming.outstanding ?? 0
            couple.acceptor.consumed(bulk, here)
            taken += here
        }
        #expect(taken >= 5_900_000)
        #expect(couple.acceptor.outstanding <= 2 * 65_536 + couple.acceptor.windowGrowth)
        #expect(couple.acceptor.streams[stalled]?.incoming.outstanding == 65_536)
    }
}
