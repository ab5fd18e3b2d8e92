import NIOCore

/// The parameters of `gotunnel-chaos traffic streams`.
package struct StreamsPlan: Sendable {
    /// A client's listener, which leads to a backend's pattern listener.
    package let forward: SocketAddress
    /// At most `streamLimit`.
    package let count: Int
    /// The run ends earlier if no stream is left.
    package let duration: TimeAmount
    /// How long after opening the streams close, spread evenly over the range by ID; nil leaves them open.
    package let finishAfter: ClosedRange<TimeAmount>?
    package let openTimeout: TimeAmount
    package let pace: PatternPace
    /// Whether the backend is asked to use `pace` too.
    package let isPaceForBoth: Bool
    /// Whether open streams are closed cleanly at the end, which verifies their last bytes.
    package let finishesAtEnd: Bool
    /// The base of the stream numbers, so that runs send different bytes.
    package let seed: UInt64

    package static let streamLimit = 10_000
    /// Spaces out the dials, so that a run does not begin with a burst.
    static let dialSpacing = TimeAmount.milliseconds(1)
    /// How long streams may take to close at the end.
    static let finishLimit = TimeAmount.seconds(60)

    package init(
        forward: SocketAddress, count: Int, duration: TimeAmount, finishAfter: ClosedRange<TimeAmount>? = nil,
        openTimeout: TimeAmount = .seconds(10), pace: PatternPace = .standard, isPaceForBoth: Bool = false,
        finishesAtEnd: Bool = false, seed: UInt64
    ) {
        self.forward = forward
        self.count = min(max(count, 0), Self.streamLimit)
        self.duration = duration
        self.finishAfter = finishAfter
        self.openTimeout = openTimeout
        self.pace = pace
        self.isPaceForBoth = isPaceForBoth
        self.finishesAtEnd = finishesAtEnd
        self.seed = seed
    }

    /// How long after opening a stream closes.
    func finish(_ id: Int) -> TimeAmount? {
        guard let finishAfter else { return nil }
        let width = finishAfter.upperBound - finishAfter.lowerBound
        guard count > 1 else { return finishAfter.lowerBound }
        return finishAfter.lowerBound + .nanoseconds(width.nanoseconds / Int64(count - 1) * Int64(id - 1))
    }
}
