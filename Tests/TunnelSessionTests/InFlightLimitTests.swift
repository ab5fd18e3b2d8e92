import Support
import Testing

@testable import TunnelSession

/// On simulated time.
@Suite struct InFlightLimitTests {
    @Test(arguments: [(1.0, 40, 450), (20, 2, 250), (20, 100, 400)])
    func thePathIsFullAndItsQueueShort(megabits: Double, roundTrip: Int, longestWait: Int) throws {
        var path = try QueuedPath(megabits: megabits, roundTrip: roundTrip)
        #expect(try path.run(seconds: 3)[0].wait < .milliseconds(1_500))
        let steady = try path.run(seconds: 20)[0]
        #expect(steady.share > 0.95 && steady.wait < .milliseconds(longestWait), "\(steady)")
    }

    @Test(arguments: [(1.0, 40, 500), (20, 100, 450)], [false, true])
    func aFloodOfPacketsKeepsTheQueueShortToo(line: (megabits: Double, roundTrip: Int, wait: Int), hasStream: Bool) throws {
        var path = try QueuedPath(megabits: line.megabits, roundTrip: line.roundTrip)
        (path.directions[0].isFlooded, path.directions[0].isBusy) = (true, hasStream)
        #expect(try path.run(seconds: 3)[0].wait < .milliseconds(1_500))
        let steady = try path.run(seconds: 20)[0]
        #expect(steady.share > 0.93 && steady.wait < .milliseconds(line.wait), "\(steady)")
    }

    @Test func withoutLowLatencyTheQueueTakesAWholeWindow() throws {
        var path = try QueuedPath(megabits: 20, roundTrip: 40) { $0.isLowLatency = false }
        #expect(try path.run(seconds: 20)[0].wait > .seconds(1))
    }

    @Test func itFollowsThePathsRateDownAndUp() throws {
        var path = try QueuedPath(megabits: 20, roundTrip: 40)
        try path.run(seconds: 3)
        path.directions[0].rate /= 20
        try path.run(seconds: 5)
        let slow = try path.run(seconds: 5)[0]
        #expect(slow.share > 0.9 && slow.wait < .milliseconds(450), "\(slow)")
        path.directions[0].rate *= 20
        try path.run(seconds: 1)
        #expect(try path.run(seconds: 3)[0].share > 0.9)
    }

    /// As when other traffic fills a queue. The smaller delay makes ACKs late, but not overdue.
    @Test(arguments: [150, 600]) func aDelayThatOthersCauseDoesNotStarveIt(milliseconds: Int) throws {
        var path = try QueuedPath(megabits: 20, roundTrip: 40)
        try path.run(seconds: 2)
        path.directions[1].delay += .milliseconds(milliseconds)
        try path.run(seconds: 15)
        #expect(try path.run(seconds: 10)[0].share > 0.8)
    }

    /// A queue serves each sender by its part of it.
    @Test func itsQueueGrowsWithTheForeignDelay() throws {
        var path = try QueuedPath(megabits: 5, roundTrip: 40)
        try path.run(seconds: 2)
        path.directions[1].delay += .milliseconds(300)
        try path.run(seconds: 15)
        let wait = try path.run(seconds: 10)[0].wait
        #expect(wait > .milliseconds(240) && wait < .milliseconds(700), "\(wait)")
    }

    @Test(arguments: [false, true]) func aMeasurementLeavesOutItsOwnQueue(isLowLatency: Bool) throws {
        var path = try QueuedPath(megabits: 20, roundTrip: 40) { $0.isLowLatency = isLowLatency }
        try path.run(seconds: 3)
        for foreign in [0, 70] {
            path.directions[1].delay += .milliseconds(foreign)
            _ = path.sessions[0].takeForeignDelay()
            path.sessions[0].measureForeignDelay()
            try path.run(seconds: 5)
            let taken = path.sessions[0].takeForeignDelay()
            let found = try #require(taken)
            #expect(abs(found.inSeconds * 1_000 - Double(foreign)) < 10, "\(found)")
        }
    }

    /// A second worker on the line empties its part of the queue for a moment, whenever it measures.
    @Test(arguments: [false, true]) func aFewEarlyACKsRaiseItOnlyUnderContention(isContended: Bool) {
        var limit = InFlightLimit(isEnforced: true)
        var now = Instant.start
        var count: UInt64 = 0
        func deliver(_ bytes: UInt64, in milliseconds: Int) {
            limit.sentData(sent: count + bytes, acknowledged: count, now: now)
            now = now + .milliseconds(milliseconds)
            _ = limit.acknowledged(count + bytes, before: count, sent: count + bytes, now: now)
            count += bytes
        }

        deliver(20_000, in: 30)
        limit.isMeasurementWanted = true
        deliver(400_000, in: 400)
        limit.pingAnswered(sentAt: now, now: now + .milliseconds(230))
        now = now + .milliseconds(230)
        if isContended { limit.noteContention(now: now) }
        deliver(400_000, in: 400)
        let before = limit.bytes
        deliver(400_000, in: 240)
        #expect((limit.bytes > before + before / 10) == isContended, "\(before), then \(limit.bytes)")
        for _ in 0..<6 { deliver(400_000, in: 240) }
        #expect(limit.bytes > before + before / 2)
    }

    @Test func twoBusyEndsDoNotDriveEachOthersQueuesUp() throws {
        var path = try QueuedPath(megabits: 5, roundTrip: 40)
        path.directions[1].isBusy = true
        try path.run(seconds: 40)
        let results = try path.run(seconds: 20)
        #expect(results.allSatisfy { $0.share > 0.7 && $0.wait < .seconds(1) }, "\(results)")
    }
}
