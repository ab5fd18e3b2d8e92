import Support
import TunnelWire

/// Tells from the readings of a busy link what it carries, and what keeps it from carrying more. Sans-IO.
///
/// The meter only observes. A reading shows a state that TCP enters and leaves many times a second, so each rule asks in what
/// share of the last few seconds the state was found.
package struct LinkMeter {
    /// The time between two readings.
    private struct Step {
        let before: LinkReading
        let after: LinkReading

        func growth(of count: (LinkReading) -> Int) -> Int { max(0, count(self.after) &- count(self.before)) }

        var isQuiet: Bool { self.growth(of: \.delivered) + self.growth(of: \.received) < 1_024 && !self.after.isBacklogged }

        /// Packets wait at a router for half as long as the path takes.
        var hasQueue: Bool { self.after.roundTrip > self.after.shortestRoundTrip * 1.5 + .milliseconds(5) }

        /// Neither a delayed ACK nor jitter makes a round trip this much longer.
        var hasLongQueue: Bool { self.after.roundTrip > self.after.shortestRoundTrip * 2 + .milliseconds(100) }
        /// Even the short queue that BBR keeps, but not a delayed ACK.
        var hasAnyQueue: Bool { self.after.hasFlight && self.after.roundTrip >= self.after.shortestRoundTrip + .milliseconds(5) }
    }

    package static let interval: Duration = .milliseconds(200)
    private static let stepsPerResult: Int = 5
    private static let stepLimit: Int = 25
    /// On a shorter path no buffer is too small, and a full window means that the receiver is slow to read.
    private static let shortestBufferedPath: Duration = .milliseconds(1)
    /// In a million segments. BBR fills a line in spite of more, but the connections inside then wait for each repair.
    private static let heavyLoss: UInt32 = 5_000

    private var last: LinkReading
    private var steps: [Step] = []
    /// The first result takes twice as long, because a transfer begins with a burst that overflows queues.
    private var sinceResult: Int = -Self.stepsPerResult
    private var quietSteps: Int = 0

    package init(_ first: LinkReading) { self.last = first }

    /// The link has been quiet for a second.
    package var isOver: Bool { self.quietSteps >= Self.stepsPerResult }

    /// Returns a result about once a second while the link is busy.
    package mutating func add(_ reading: LinkReading) -> LinkUsage? {
        let step = Step(before: self.last, after: reading)
        self.last = reading
        self.steps = self.steps.suffix(Self.stepLimit - 1) + [step]
        self.quietSteps = step.isQuiet ? self.quietSteps + 1 : 0
        if !step.isQuiet { self.sinceResult += 1 }
        guard self.sinceResult == Self.stepsPerResult else { return nil }
        self.sinceResult = 0
        let seconds: Double = (reading.time - self.steps[0].before.time).inSeconds
        func rate(of count: (LinkReading) -> Int) -> UInt64 { UInt64(Double(self.total(of: count)) / max(seconds, 0.001)) }
        let isBusy: Bool = (reading.busyTime - self.steps[0].before.busyTime).inSeconds >= 0.85 * seconds
        let sent: UInt64 = rate(of: \.delivered)
        let received: UInt64 = rate(of: \.received)
        // The direction that carries only the other's ACKs shares its queues and CPUs, but is not limited by them.
        let isSending: Bool = sent >= received / 4
        let isReceiving: Bool = received >= sent / 4
        let inbound: Bottleneck? =
            self.isDenied(\.denials.receiving) ? .bandwidthLimit : isBusy && isReceiving ? .receiverCPU : nil
        return LinkUsage(
            sent: Throughput(
                rate: sent, loss: Self.loss(in: self.steps),
                bottleneck: isSending ? self.bottleneck(at: sent, isBusy: isBusy) : nil),
            received: Throughput(rate: received, bottleneck: inbound))
    }

    private func bottleneck(at rate: UInt64, isBusy: Bool) -> Bottleneck? {
        if self.isDenied(\.denials.sending) { return .bandwidthLimit }
        let isBacklogged: Bool = self.share { $0.after.isBacklogged } >= 0.75
        let lastingLoss: UInt32 = self.lastingLoss
        if lastingLoss >= Self.heavyLoss { return .loss }
        // Autotuning keeps both buffers above twice what is in flight, unless a sysctl stops it.
        let isLong: Bool = self.last.shortestRoundTrip >= Self.shortestBufferedPath
        if isLong, self.share(where: { $0.after.isPeerWindowFull && !$0.hasQueue }) >= 0.3 { return .receiveBuffer }
        if isLong, self.share(where: { $0.after.isSendBufferFull && !$0.hasQueue }) >= 0.3 { return .sendBuffer }
        let isLineFull: Bool = isBacklogged && (isLong || (!isBusy && self.share { $0.after.isPeerWindowFull } < 0.25))
        if isLineFull { return lastingLoss > 0 && self.hasEmptyQueue ? .loss : .line }
        // The link's congestion control would have held data back before its own packets made the queue this long.
        let hasLongQueue: Bool = self.share(where: \.hasLongQueue) >= 0.75
        if hasLongQueue, !isBusy, !self.steps.contains(where: \.after.isBacklogged) { return .congestion }
        // A pod's connection holds its own data back, so it can fill the line although the link has no backlog. Jitter looks like
        // its queue, but then the link has also delivered bursts at a far higher rate. On a short path, a shaper lets any
        // burst pass.
        let isQueued: Bool = self.share { $0.hasAnyQueue || (isLong && $0.after.isBacklogged) } >= 0.75
        if isQueued, !isLong || self.share(where: { $0.after.deliveryRate / 2 <= rate }) >= 0.5 { return .line }
        if isBusy { return .senderCPU }
        return hasLongQueue ? .congestion : nil
    }

    /// What nearly every second has had. It leaves out a single burst, and what a full queue drops, which is an effect of the
    /// line's speed.
    private var lastingLoss: UInt32 {
        let seconds: [UInt32] = stride(from: self.steps.count, to: 0, by: -Self.stepsPerResult).map { end in
            Self.loss(in: self.steps[..<end].suffix(Self.stepsPerResult).filter { !$0.hasQueue }) ?? 0
        }
        return seconds.sorted()[seconds.count / 4]
    }

    /// Then even rare losses are what holds the congestion window down, as with CUBIC on a long path.
    private var hasEmptyQueue: Bool { self.share { $0.after.roundTrip < $0.after.shortestRoundTrip * 1.05 } >= 0.75 }

    /// A connection that the limit has cost packets pauses for a retransmission timeout, so it is not held back all the time.
    private func isDenied(_ count: (LinkReading) -> Int) -> Bool { self.share { $0.growth(of: count) > 0 } >= 0.25 }

    private func share(where isTrue: (Step) -> Bool) -> Double {
        Double(self.steps.count(where: isTrue)) / Double(self.steps.count)
    }

    private func total(of count: (LinkReading) -> Int) -> Int { self.steps.reduce(0) { $0 + $1.growth(of: count) } }

    private static func loss(in steps: [Step]) -> UInt32? {
        let segments: Int = steps.reduce(0) { $0 + $1.growth(of: \.segments) }
        // Signed, because a retransmission proves needless in a later step.
        let lost: Int = steps.reduce(0) { $0 + $1.after.retransmissions - $1.before.retransmissions }
        return segments == 0 ? nil : UInt32(min(max(0, lost), segments) * 1_000_000 / segments)
    }
}
