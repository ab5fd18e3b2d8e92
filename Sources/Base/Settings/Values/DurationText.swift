/// Durations as Go writes them: `500ms`, `1.5s`, `1m30s`, `24h`.
package enum DurationText {
    /// The units that `format` uses, largest first, in milliseconds.
    private static let units: [(suffix: String, milliseconds: Int)] = [("h", 3_600_000), ("m", 60_000), ("s", 1_000), ("ms", 1)]
    private static let second = 1_000_000_000
    private static let nanoseconds: [Substring: Int] = [
        "ns": 1, "us": 1_000, "\u{b5}s": 1_000, "\u{3bc}s": 1_000, "ms": 1_000_000, "s": second, "m": 60 * second,
        "h": 3_600 * second,
    ]
    /// Units that Go does not know, in nanoseconds. Used for advice only.
    private static let spelledOut: [Substring: Int] = [
        "msec": 1_000_000, "sec": second, "secs": second, "second": second, "seconds": second, "min": 60 * second,
        "mins": 60 * second, "minute": 60 * second, "minutes": 60 * second, "hr": 3_600 * second, "hour": 3_600 * second,
        "hours": 3_600 * second, "d": 86_400 * second, "day": 86_400 * second, "days": 86_400 * second,
    ]

    /// The duration of a text such as `1m30s`, or nil. A bare number means seconds where `bareSeconds` says so: the original
    /// gotunnel's keys were whole seconds.
    package static func parse(_ text: String, bareSeconds: Bool = false) -> Duration? {
        guard text.last?.isNumber == true else { return sum(text) { nanoseconds[$0] } }
        guard !text.contains(where: \.isLetter), let value = parse(text + "s") else { return nil }
        return bareSeconds || value == .zero ? value : nil
    }

    /// What a text that `parse` refuses was probably meant to be: `30`, `30 seconds`, `1d`.
    static func intended(by text: String) -> Duration? {
        let compact = text.lowercased().filter { $0 != " " }
        return parse(compact, bareSeconds: true) ?? sum(compact) { nanoseconds[$0] ?? spelledOut[$0] }
    }

    private static func sum(_ text: String, unit: (Substring) -> Int?) -> Duration? {
        // With these bounds on length and digits nothing overflows.
        guard (1...64).contains(text.utf8.count) else { return nil }
        var rest = text[...]
        var total: Int128 = 0
        while !rest.isEmpty {
            guard let number = DecimalNumber(consuming: &rest, wholeDigits: 9) else { return nil }
            let suffix = rest.prefix(while: \.isLetter)
            guard let length = unit(suffix) else { return nil }
            total += number.times(length)
            rest = rest.dropFirst(suffix.count)
            // Go would read 2s.4s as 2.4 seconds, which is surely a typo.
            if rest.first == "." { return nil }
        }
        return .seconds(Int(total / Int128(second))) + .nanoseconds(Int(total % Int128(second)))
    }

    /// The shortest exact text of a duration of whole milliseconds; `parse` gives it back.
    package static func format(_ duration: Duration) -> String {
        let (seconds, attoseconds) = duration.components
        let (whole, overflow) = Int(clamping: seconds).multipliedReportingOverflow(by: 1_000)
        guard !overflow else { return "\(seconds)s" }
        let milliseconds = whole + Int(attoseconds / 1_000_000_000_000_000)
        if milliseconds == 0 { return "0s" }
        for unit in units where milliseconds.isMultiple(of: unit.milliseconds) {
            return "\(milliseconds / unit.milliseconds)\(unit.suffix)"
        }
        return "\(milliseconds)ms"
    }
}
