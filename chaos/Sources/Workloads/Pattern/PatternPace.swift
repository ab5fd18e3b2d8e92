import NIOCore

/// How fast one side of a pattern stream sends.
package struct PatternPace: Sendable, Equatable {
    /// Bytes per write.
    package let chunk: Int
    /// The time between two writes.
    package let interval: TimeAmount

    /// 32 KiB/s.
    package static let standard = PatternPace(chunk: 4096, interval: .milliseconds(125))

    package init(chunk: Int, interval: TimeAmount) {
        self.chunk = chunk
        self.interval = interval
    }

    /// Parses `words`; nil if they are invalid or out of range.
    init?(words: some Sequence<some StringProtocol>) {
        let words = Array(words)
        guard words.count == 2, let chunk = Int(words[0]), (8...65_536).contains(chunk),
            let microseconds = Int64(words[1]), (1_000...3_600_000_000).contains(microseconds)
        else { return nil }
        self.init(chunk: chunk, interval: .microseconds(microseconds))
    }

    /// The form in a dialer's header: bytes and microseconds.
    var words: String { "\(self.chunk) \(self.interval.nanoseconds / 1_000)" }
}
