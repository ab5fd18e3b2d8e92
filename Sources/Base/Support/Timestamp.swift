import FoundationEssentials
import Glibc

/// A wall-clock time in milliseconds, written as RFC 3339 in UTC: `2025-01-31T09:05:07.042Z`.
package struct Timestamp: Sendable, Hashable, Comparable, Codable, CustomStringConvertible {
    /// Milliseconds since 1970-01-01T00:00:00Z, negative before it.
    package let milliseconds: Int64

    private static let style = Date.ISO8601FormatStyle(includingFractionalSeconds: true)
    /// The years 0000 to 9999. RFC 3339 has no others.
    private static let writable: ClosedRange<Int64> = -62_167_392_000_000...253_402_300_799_999

    package init(milliseconds: Int64) {
        self.milliseconds = milliseconds
    }

    /// The wall clock's time, for programs; pure code takes a timestamp as an argument instead.
    package static func now() -> Timestamp {
        var time = timespec()
        clock_gettime(CLOCK_REALTIME, &time)
        return Timestamp(milliseconds: Int64(time.tv_sec) * 1000 + Int64(time.tv_nsec) / 1_000_000)
    }

    package static func < (left: Timestamp, right: Timestamp) -> Bool { left.milliseconds < right.milliseconds }

    /// Whole seconds since 1970-01-01T00:00:00Z.
    package var wholeSeconds: Int64 { milliseconds / 1000 - (milliseconds % 1000 < 0 ? 1 : 0) }

    /// Seconds from `earlier` to this moment.
    package func seconds(since earlier: Timestamp) -> Double {
        Double(milliseconds - earlier.milliseconds) / 1000
    }

    /// Always 24 bytes.
    package var description: String {
        let clamped: Int64 = min(max(milliseconds, Self.writable.lowerBound), Self.writable.upperBound)
        // The style truncates, and the nearest Double may lie just below the millisecond.
        return Self.style.format(Date(timeIntervalSince1970: (Double(clamped) + 0.25) / 1000))
    }

    package func append(to out: inout [UInt8]) { out += description.utf8 }

    /// Reads RFC 3339, with or without a fraction or an offset.
    package init?(_ text: String) {
        let text: String = text.uppercased()
        // The style would read 25-01-31 as the year 25.
        let hasFullDate: Bool = text.prefix { $0 != "T" }.count == "2025-01-31".count
        guard hasFullDate,
            let (end, date) = try? Self.style.consuming(text, startingAt: text.startIndex, in: text.startIndex..<text.endIndex),
            end == text.endIndex
        else { return nil }
        milliseconds = Int64((date.timeIntervalSince1970 * 1000).rounded())
    }

    package init(from decoder: any Decoder) throws {
        let container = try decoder.singleValueContainer()
        let text = try container.decode(String.self)
        guard let value = Timestamp(text) else {
            throw DecodingError.dataCorruptedError(in: container, debugDescription: "not an RFC 3339 time")
        }
        self = value
    }

    package func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        try container.encode(description)
    }
}
