import Glibc

/// A wall-clock time in milliseconds, written as RFC 3339 in UTC: `2025-01-31T09:05:07.042Z`.
package struct Timestamp: Sendable, Hashable, Comparable, Codable, CustomStringConvertible {
    /// Milliseconds since 1970-01-01T00:00:00Z, negative before it.
    package let milliseconds: Int64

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
    package var wholeSeconds: Int64 { milliseconds.flooredDivision(by: 1000).quotient }

    /// Seconds from `earlier` to this moment.
    package func seconds(since earlier: Timestamp) -> Double {
        Double(milliseconds - earlier.milliseconds) / 1000
    }

    package var description: String {
        var bytes: [UInt8] = []
        append(to: &bytes)
        return String(decoding: bytes, as: UTF8.self)
    }

    /// Appends the RFC 3339 form, 24 bytes for the years 0 to 9999.
    package func append(to out: inout [UInt8]) {
        let (days, inDay) = milliseconds.flooredDivision(by: 86_400_000)
        let date = CivilDate(daysSinceEpoch: days)
        appendDigits(date.year, 4, to: &out)
        out.append(UInt8(ascii: "-"))
        appendDigits(date.month, 2, to: &out)
        out.append(UInt8(ascii: "-"))
        appendDigits(date.day, 2, to: &out)
        out.append(UInt8(ascii: "T"))
        appendDigits(inDay / 3_600_000, 2, to: &out)
        out.append(UInt8(ascii: ":"))
        appendDigits(inDay / 60_000 % 60, 2, to: &out)
        out.append(UInt8(ascii: ":"))
        appendDigits(inDay / 1000 % 60, 2, to: &out)
        out.append(UInt8(ascii: "."))
        appendDigits(inDay % 1000, 3, to: &out)
        out.append(UInt8(ascii: "Z"))
    }

    /// Reads the form that ``description`` writes; fractions of any length, UTC (`Z`) only. `nil` for anything else.
    package init?(_ text: String) {
        var bytes = Array(text.uppercased().utf8.prefix(46))
        guard let offset = Self.takeOffset(from: &bytes), bytes.count >= 20, bytes.count <= 40 else { return nil }
        for (index, mark) in [(4, "-"), (7, "-"), (10, "T"), (13, ":"), (16, ":")] where bytes[index] != mark.utf8.first {
            return nil
        }
        func number(_ range: Range<Int>) -> Int64? {
            bytes[range].allSatisfy { (0x30...0x39).contains($0) } ? Int64(String(decoding: bytes[range], as: UTF8.self)) : nil
        }
        guard let year = number(0..<4), let month = number(5..<7), let day = number(8..<10),
            let hour = number(11..<13), let minute = number(14..<16), let second = number(17..<19),
            (1...12).contains(month), (1...31).contains(day), hour < 24, minute < 60, second < 61
        else { return nil }
        var fraction: Int64 = 0
        if bytes.count > 20 {
            guard bytes[19] == UInt8(ascii: "."), bytes.count > 21, number(20..<bytes.count - 1) != nil else { return nil }
            let digits = String(decoding: bytes[20..<bytes.count - 1].prefix(3), as: UTF8.self)
            fraction = Int64(digits + String(repeating: "0", count: 3 - digits.utf8.count)) ?? 0
        }
        let days = CivilDate(year: year, month: month, day: day).daysSinceEpoch
        milliseconds = (days * 86_400 + hour * 3600 + minute * 60 + second - offset) * 1000 + fraction
    }

    /// The seconds by which the time is ahead of UTC. Replaces an offset such as `+02:00` with `Z`.
    private static func takeOffset(from bytes: inout [UInt8]) -> Int64? {
        if bytes.last == UInt8(ascii: "Z") { return 0 }
        let offset = Array(bytes.suffix(6))
        let digits = offset.dropFirst().filter { (0x30...0x39).contains($0) }.map { Int64($0 - 0x30) }
        guard offset.count == 6, "+-".utf8.contains(offset[0]), offset[3] == UInt8(ascii: ":"), digits.count == 4 else {
            return nil
        }
        let hours = digits[0] * 10 + digits[1]
        let minutes = digits[2] * 10 + digits[3]
        guard hours < 24, minutes < 60 else { return nil }
        bytes.replaceSubrange((bytes.count - 6)..., with: "Z".utf8)
        return (hours * 3600 + minutes * 60) * (offset[0] == UInt8(ascii: "-") ? -1 : 1)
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

/// Appends `value` in decimal, padded with zeros to `width` digits; a negative value appears as 0.
private func appendDigits(_ value: Int64, _ width: Int, to out: inout [UInt8]) {
    var divisor: Int64 = 1
    for _ in 1..<width { divisor *= 10 }
    let value = max(0, value)
    while divisor > 0 {
        out.append(UInt8(ascii: "0") + UInt8(value / divisor % 10))
        divisor /= 10
    }
}

extension Int64 {
    /// Quotient and remainder where the remainder is never negative, as dates before 1970 need it.
    fileprivate func flooredDivision(by divisor: Int64) -> (quotient: Int64, remainder: Int64) {
        let (quotient, remainder) = quotientAndRemainder(dividingBy: divisor)
        return remainder < 0 ? (quotient - 1, remainder + divisor) : (quotient, remainder)
    }
}

/// A day of the proleptic Gregorian calendar; the conversions are Howard Hinnant's `days_from_civil` and `civil_from_days`.
struct CivilDate: Equatable {
    var year: Int64
    var month: Int64
    var day: Int64

    init(year: Int64, month: Int64, day: Int64) {
        self.year = year
        self.month = month
        self.day = day
    }

    init(daysSinceEpoch: Int64) {
        let (era, dayOfEra) = (daysSinceEpoch + 719_468).flooredDivision(by: 146_097)
        let yearOfEra = (dayOfEra - dayOfEra / 1460 + dayOfEra / 36_524 - dayOfEra / 146_096) / 365
        let dayOfYear = dayOfEra - (365 * yearOfEra + yearOfEra / 4 - yearOfEra / 100)
        let shifted = (5 * dayOfYear + 2) / 153
        day = dayOfYear - (153 * shifted + 2) / 5 + 1
        month = shifted < 10 ? shifted + 3 : shifted - 9
        year = yearOfEra + era * 400 + (month <= 2 ? 1 : 0)
    }

    var daysSinceEpoch: Int64 {
        let shiftedYear = month <= 2 ? year - 1 : year
        let (era, yearOfEra) = shiftedYear.flooredDivision(by: 400)
        let dayOfYear = (153 * (month > 2 ? month - 3 : month + 9) + 2) / 5 + day - 1
        let dayOfEra = yearOfEra * 365 + yearOfEra / 4 - yearOfEra / 100 + dayOfYear
        return era * 146_097 + dayOfEra - 719_468
    }
}
