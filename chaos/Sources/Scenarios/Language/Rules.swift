import Settings

extension Rule where Value == String {
    /// A line of text.
    static let line = Rule("a line of text", example: "The leader is killed every 5 s") { text in
        (1...200).contains(text.utf8.count) && !text.contains("\n") ? text : nil
    }
}

extension Rule where Value == Duration {
    static let time = duration(.milliseconds(1)...(.seconds(86_400)), example: "5s")
}

extension Rule where Value == ClosedRange<Duration> {
    /// A duration or a range of durations.
    static let times = Rule("a duration, or a range such as 2s..4s", example: "2s..4s") { text in
        let words =
            text.contains("..") ? text.split(separator: "..", maxSplits: 1, omittingEmptySubsequences: false) : [text[...]]
        let parts = words.compactMap { DurationText.parse(String($0)) }
        guard parts.count == words.count, let first = parts.first, let last = parts.last, first <= last,
            last <= .seconds(86_400)
        else { return nil }
        return first...last
    }
}

extension Rule where Value == Double {
    /// A number with an optional fraction.
    static func decimal(_ range: ClosedRange<Double>, example: String) -> Rule {
        Rule("a number from \(range.lowerBound) to \(range.upperBound)", example: example) { text in
            Double(text).flatMap { range.contains($0) ? $0 : nil }
        }
    }

    /// `10%` or `0.1`, as a share of 1.
    static let share = Rule("a share such as 10%", example: "10%") { text in
        let value = text.hasSuffix("%") ? Double(text.dropLast()).map { $0 / 100 } : Double(text)
        return value.flatMap { (0...1).contains($0) ? $0 : nil }
    }
}
