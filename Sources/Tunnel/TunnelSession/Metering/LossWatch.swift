import Support

/// Tells from TCP's retransmissions whether a link's line keeps losing packets. Sans-IO.
///
/// An idle link sends a segment every five seconds, which is too few to judge. So after a loss it asks for more PINGs.
package struct LossWatch {
    /// Older readings fade with this time constant.
    private static let memory: Duration = .seconds(120)
    /// A line that has been mended is no longer reported after this time.
    private static let recovery: Duration = .seconds(60)
    /// Well below a tenth, because the sample is small.
    private static let threshold: Double = 0.06
    /// One outage causes retransmissions too, but only in a step or two.
    private static let fewestLossySteps: Double = 5
    /// So many segments tell one loss in ten from one in a hundred.
    private static let sampleSize: Double = 150
    private static let probingTime: Duration = .seconds(30)
    /// In segments per second. A busier link may overflow a router's queue itself.
    private static let quietRate: Double = 50
    package static let interval: Duration = .seconds(2)

    package private(set) var last: LinkReading
    private var segments: Double = 0
    private var lost: Double = 0
    private var lossySteps: Double = 0
    private var lastLoss: Instant?

    package init(_ first: LinkReading) { self.last = first }

    /// - Parameter isLimitedByLoss: `LinkMeter` has found losses that no full queue explains.
    package mutating func add(_ reading: LinkReading, isLimitedByLoss: Bool) {
        let seconds: Double = (reading.time - self.last.time).inSeconds
        let sent = Double(max(0, reading.segments - self.last.segments))
        // Signed, because a retransmission proves needless in a later step.
        let resent = Double(reading.retransmissions - self.last.retransmissions)
        self.last = reading
        let kept: Double = max(0, 1 - seconds / Self.memory.inSeconds)
        self.segments *= kept
        self.lost *= kept
        self.lossySteps *= kept
        guard sent <= Self.quietRate * seconds || isLimitedByLoss else { return }
        self.segments += sent
        self.lost = max(0, self.lost + resent)
        guard resent > 0 else { return }
        self.lossySteps += 1
        self.lastLoss = reading.time
    }

    package var wantsPings: Bool {
        self.segments < Self.sampleSize && self.lastLoss.map { self.last.time - $0 < Self.probingTime } ?? false
    }

    /// In steps of ten, so that a report rarely changes. Nil unless the line is lossy.
    package var percentage: Int? {
        guard let lastLoss, self.last.time - lastLoss < Self.recovery, self.lossySteps >= Self.fewestLossySteps,
            self.segments > 0, self.lost >= Self.threshold * self.segments
        else { return nil }
        return min(100, max(10, Int((10 * self.lost / self.segments).rounded()) * 10))
    }
}
