import NIOCore
import Support
import Testing
import TunnelWire

@testable import TunnelSession

extension Open {
    fileprivate static func udp(from source: String = "10.0.0.1:1") -> Open {
        Open(destination: .service("dns"), source: source, transport: .udp)
    }
}

extension Couple {
    fileprivate mutating func openFlow(from source: String = "10.0.0.1:1") throws -> StreamID {
        let id = try self.dialer.openFlow(.udp(from: source), now: self.now)
        try self.exchange()
        self.acceptor.opened(id)
        try self.exchange()
        return id
    }
}

extension Session {
    fileprivate mutating func flood(_ id: StreamID, _ count: Int, size: Int = 1_200, isMemoryLow: Bool = false) {
        for _ in 0..<count { self.sendDatagram(id, .zeros(size), isMemoryLow: isMemoryLow, now: .start) }
    }

    fileprivate mutating func ended() -> [String] {
        var ended: [String] = []
        while let (id, reason) = self.nextEndedFlow() { ended.append("\(id) \(reason)") }
        return ended
    }
}

@Suite struct FlowTests {
    @Test func theFirstDatagramFollowsTheOpenWithoutARoundTrip() throws {
        var couple = try Couple()
        let id = try couple.dialer.openFlow(.udp(), now: .start)
        couple.dialer.flood(id, 1, size: 40)
        #expect(try couple.acceptor.take(couple.dialer.frames()) == ["open 1", "datagram 1 40"])
        couple.acceptor.opened(id)
        couple.acceptor.flood(id, 1, size: 90)
        #expect(couple.acceptor.labels() == ["ACCEPTED 1", "OPENED 1", "DATAGRAM 1 90"])
    }

    @Test func boundariesAreKeptFromEmptyToLargest() throws {
        var couple = try Couple()
        let id = try couple.openFlow()
        for size in [65_507, 0, 1, 65_508, 0] { couple.dialer.flood(id, 1, size: size) }
        try couple.exchange()
        #expect(couple.acceptorEvents == [65_507, 0, 1, 0].map { "datagram 1 \($0)" })
        #expect(couple.dialer.takeDatagramCounts() == DatagramCounts(sent: 4, dropped: [.tooLarge: 1]))
        #expect(couple.acceptor.takeDatagramCounts() == DatagramCounts(received: 4))
        #expect(couple.acceptor.takeDatagramCounts() == nil)
    }

    @Test func aFlowSurvivesItsLinkButADatagramIsNotReplayed() throws {
        var couple = try Couple()
        let id = try couple.openFlow()
        couple.dialer.flood(id, 1, size: 100)
        try couple.acceptor.take(couple.dialer.frames().compactMap { $0.getSlice(at: 0, length: 50) })
        try couple.resume()
        couple.dialer.flood(id, 1, size: 7)
        try couple.exchange()
        #expect(couple.acceptorEvents == ["datagram 1 7"])
    }

    @Test func aDatagramThatWaitedTooLongIsDropped() throws {
        var couple = try Couple()
        couple.dialer.flood(try couple.openFlow(), 3)
        try couple.pass(1_001)
        #expect(couple.acceptorEvents == [])
        #expect(couple.dialer.takeDatagramCounts()?.dropped == [.stale: 3])
    }

    // MARK: Floods

    @Test(arguments: [0, 1_200, 65_507], [false, true]) func aFloodHoldsBoundedMemory(size: Int, isMemoryLow: Bool) throws {
        var couple = try Couple()
        let id = try couple.openFlow()
        try couple.pass(100)
        couple.dialer.flood(id, 5_000, size: size, isMemoryLow: isMemoryLow)
        let limit = isMemoryLow ? 96 << 10 : 512 << 10
        #expect((limit / 2...limit).contains(couple.dialer.heldBytes))
        try couple.exchange()
        let sent = couple.acceptorEvents.count
        #expect(couple.dialer.takeDatagramCounts() == DatagramCounts(sent: sent, dropped: [.queueFull: 5_000 - sent]))
        #expect(couple.dialer.heldBytes == 0)
    }

    @Test(arguments: [1, 200]) func aQueryOvertakesAFloodThatFillsTheQueue(flooders: Int) throws {
        var couple = try Couple()
        let (flood, query) = (try (0..<flooders).map { _ in try couple.openFlow() }, try couple.openFlow())
        for id in flood { couple.dialer.flood(id, 600 / flooders) }
        couple.dialer.flood(query, 1, size: 40)
        for id in flood { couple.dialer.flood(id, 600 / flooders) }
        #expect(couple.dialer.labels(most: 1) == ["DATAGRAM \(query) 40"])
    }

    @Test func datagramsGoAheadOfBulkButAFloodGetsHalfOfTheLink() throws {
        var couple = try Couple()
        let (stream, flow) = (try couple.openStream(), try couple.openFlow())
        try couple.dialer.take(Peer.credit(stream, 1 << 20))
        couple.dialer.longestFrame = 4_096
        couple.dialer.send(stream, .zeros(1 << 20))
        couple.dialer.flood(flow, 1_000, size: 2_000)
        let labels = couple.dialer.labels(most: 300)
        #expect(labels.firstIndex(of: "DATA 1 4096") == 9, "after one turn of datagrams")
        #expect((90...100).contains(labels.count { $0 == "DATA 1 4096" }))
    }

    @Test func heartbeatsAndNewStreamsDoNotWaitForAFlood() throws {
        var couple = try Couple()
        let (stream, flow) = (try couple.openStream(), try couple.openFlow())
        couple.dialer.flood(flow, 1_000)
        _ = couple.dialer.frames(most: 50)
        couple.dialer.send(stream, .zeros(10))
        _ = try couple.dialer.open(.test)
        couple.dialer.probe()
        #expect(couple.dialer.labels(most: 4) == ["PING", "OPEN 5", "DATA 1 10", "DATAGRAM 3 1200"])
    }

    @Test func aFloodOfNewFlowsLeavesRoomForStreams() throws {
        var couple = try Couple { $0.streams = 2 }
        let stream = try couple.openStream()
        couple.dialer.send(stream, .zeros(10))
        let opened = (1...3).map { host in
            (0..<1_000).count { (try? couple.dialer.openFlow(.udp(from: "10.0.0.\(host):\($0)"), now: .start)) != nil }
        }
        #expect(opened == [256, 256, 0], "one host gets half of the window")
        let second = try couple.dialer.open(.test)
        try couple.exchange()
        #expect(couple.acceptorEvents.suffix(2) == ["open \(second)", "data 1 10"])
        let flow = try couple.openFlow()
        #expect(couple.acceptor.isLive(flow), "although the streams are at their limit")
    }

    /// The answers keep the window open, but the link never gets to the end of the queued OPENs.
    @Test func aSteadyFloodOfOpensLetsDataThrough() throws {
        var couple = try Couple()
        couple.dialer.send(try couple.openStream(), .zeros(10))
        var labels: [String] = []
        for _ in 0..<600 {
            for _ in 0..<2 { _ = try? couple.dialer.openFlow(.udp(), now: .start) }
            let frames = couple.dialer.frames(most: 1)
            labels += frames.map(label)
            try couple.acceptor.take(frames)
            try couple.dialer.take(couple.acceptor.frames())
        }
        #expect(labels.contains("DATA 1 10"))
    }

    @Test func theBandwidthLimitAppliesInBothDirections() throws {
        var couple = try Couple()
        couple.acceptor = try .attached(.acceptor) { $0.bandwidth = 100_000 }
        let id = try couple.openFlow()
        couple.dialer.flood(id, 100, size: 1_016)
        couple.acceptor.flood(id, 100, size: 1_016)
        try couple.exchange()
        #expect(couple.acceptor.takeDatagramCounts() == DatagramCounts(sent: 64, received: 64, dropped: [.rateLimit: 36]))
        try couple.pass(500)
        #expect(couple.dialerEvents.count == 36)
    }

    // MARK: Ending

    @Test func aFlowExpiresWhenNeitherDirectionCarriesAnything() throws {
        var couple = try Couple()
        let (idle, busy, short) = (try couple.openFlow(), try couple.openFlow(), try couple.openFlow())
        let long = try couple.openFlow()
        couple.acceptor.setIdleTimeout(.seconds(10), ofFlow: short)
        couple.acceptor.setIdleTimeout(.seconds(125), ofFlow: long)
        var ended: [String] = []
        for second in 1...130 {
            couple.dialer.sendDatagram(busy, .zeros(1), now: couple.now)
            try couple.pass(1_000)
            _ = couple.dialer.onTimer(now: couple.now)
            _ = couple.acceptor.onTimer(now: couple.now)
            #expect(couple.dialer.ended() == [], "only the answerer knows the timeout")
            ended += couple.acceptor.ended().map { "\(second) s: \($0)" }
        }
        #expect(ended == ["10 s: \(short) idle", "120 s: \(idle) idle", "125 s: \(long) idle"])
        #expect(couple.dialer.flowCount == 1)
    }

    @Test func atTheLimitTheHostWithMostFlowsLosesItsLeastRecentlyUsed() throws {
        var couple = try Couple()
        couple.acceptor = try .attached(.acceptor) { $0.flows = 4 }
        _ = try couple.openFlow(from: "10.0.0.1:1")
        let others = try (1...3).map { try couple.openFlow(from: "10.0.0.2:\($0)") }
        try couple.pass(10)
        couple.dialer.flood(others[0], 1)
        try couple.exchange()
        _ = try couple.openFlow(from: "10.0.0.3:1")
        #expect(couple.acceptor.ended() == ["\(others[1]) evicted"])
        #expect(couple.dialer.flowCount == 4 && !couple.dialer.isLive(others[1]))
    }

    @Test func spoofedSourcesDoNotEvictTheFlowsOfTheOtherEnd() throws {
        var couple = try Couple { $0.flows = 8 }
        let own = try (1...3).map { try couple.openFlow(from: "10.0.0.1:\($0)") }
        for host in 0..<50 { _ = try couple.acceptor.openFlow(.udp(from: "192.0.2.\(host):1"), now: .start) }
        try couple.exchange()
        #expect(own.allSatisfy(couple.dialer.isLive) && couple.dialer.flowCount == 8)
    }

    @Test func aHandoffResetsFlows() throws {
        var couple = try Couple()
        _ = try couple.openFlow()
        couple.acceptor = try Session(thawing: couple.acceptor.freeze(), configuration: .init(), now: .start)
        try couple.resume()
        try couple.exchange()
        #expect(couple.dialerEvents == ["reset 1 cancelled"])
    }

    @Test func streamsAndFlowsDoNotMix() throws {
        var couple = try Couple()
        let (stream, flow) = (try couple.openStream(), try couple.openFlow())
        let datagram = { StreamFrames.empty(.datagram, stream: $0) }
        for frame in [datagram(stream), datagram(99), Peer.data(flow, 1), Peer.fin(flow)] {
            var session = couple.acceptor
            #expect(violation { try session.take(frame) } == .unexpected, "\(label(frame))")
        }
        let unanswered = try couple.dialer.openFlow(.udp(), now: .start)
        #expect(violation { try couple.dialer.take(datagram(unanswered)) } == .unexpected)
    }

    @Test func aFlowIsHedgedOnlyWhenItsPathIsSuspect() {
        var bench = OpenerBench()
        _ = bench.begin(1) + bench.begin(2)
        var actions: [[String]] = []
        for _ in 1...3 {
            _ = bench.opener.open(OpenerBench.service, transport: .udp, now: bench.now)
            _ = bench.actions()
            actions.append(bench.pass(.milliseconds(100)).sorted())
        }
        #expect(actions == [[], [], (1...3).map { "open \($0) by 2 (acceptHedge)" } + ["probe 1"]])
    }
}
