/// What a worker's links with this server have lost.
struct LineCounts: Equatable, Sendable {
    /// TCP's segments with data for the worker, and those among them that were sent again.
    var segments: Int = 0
    var retransmissions: Int = 0
    var lostLinks: Int = 0

    mutating func add(_ other: LineCounts) {
        self.segments += other.segments
        self.retransmissions += other.retransmissions
        self.lostLinks += other.lostLinks
    }
}

/// Turns the counts of a session's successive links into increments. Sans-IO.
struct LineCounter {
    private var pending = LineCounts()
    /// The highest counts of the present link. That of retransmissions falls when one proves needless.
    private var counted = LineCounts()

    mutating func linkBegan() { self.counted = LineCounts() }

    mutating func linkLost() { self.pending.lostLinks += 1 }

    /// - Parameter segments: like `retransmissions`, since the present link began.
    mutating func read(segments: Int, retransmissions: Int) {
        let new = LineCounts(
            segments: max(0, segments - self.counted.segments),
            retransmissions: max(0, retransmissions - self.counted.retransmissions))
        self.pending.add(new)
        self.counted.add(new)
    }

    /// Returns what has been added since the last call.
    mutating func take() -> LineCounts {
        defer { self.pending = LineCounts() }
        return self.pending
    }
}
