import Support

/// Names of servers, clients, services and exposures: RFC 1123, lower-cased.
package enum Names {
    /// The longest name of a process, in bytes: it must fit whole wherever text from outside is bounded.
    package static let longest = 200

    /// The lower-cased name of a server or client (labels joined by dots, as in a host's full name), or nil if it is invalid.
    package static func processName(_ text: String) -> String? {
        guard text.utf8.count <= longest,
            text.split(separator: ".", omittingEmptySubsequences: false).allSatisfy({ label(String($0)) != nil })
        else { return nil }
        return text.lowercased()
    }

    /// The lower-cased name of a service or an exposure (one label of at most 63 bytes), or nil if it is invalid.
    package static func label(_ text: String) -> String? {
        guard (1...63).contains(text.utf8.count), text.first != "-", text.last != "-",
            text.utf8.allSatisfy({ $0.isASCIILetterOrDigit || $0 == UInt8(ascii: "-") })
        else { return nil }
        return text.lowercased()
    }

    /// The nearest valid name, for a message: `My_Worker` becomes `my-worker`.
    static func suggestion(for text: String) -> String {
        if PrintableText.looksLikeSecret(text) { return "worker-1" }
        let mapped = text.lowercased().unicodeScalars.map { scalar -> Character in
            guard scalar.isASCII, UInt8(scalar.value).isASCIILetterOrDigit else { return "-" }
            return Character(scalar)
        }
        let trimmed = String(mapped.prefix(60)).split(separator: "-").joined(separator: "-")
        return trimmed.isEmpty ? "worker-1" : trimmed
    }
}

/// Ports from `first` to `last`, both included, as in `20000-20999`.
package struct PortRange: Sendable, Hashable, CustomStringConvertible {
    /// The lowest port.
    package let first: Int
    /// The highest port, not below `first`.
    package let last: Int

    /// The range of a text such as `20000-20999` or `20000`, within 1 to 65535; or nil.
    package init?(_ text: String) {
        let ends = text.split(separator: "-", omittingEmptySubsequences: false).map { part in
            part.utf8.count <= 5 && part.utf8.allSatisfy { (0x30...0x39).contains($0) } ? Int(part) : nil
        }
        guard (1...2).contains(ends.count), let first = ends[0], let last = ends[ends.count - 1], first >= 1, last <= 65_535,
            first <= last
        else { return nil }
        self.first = first
        self.last = last
    }

    /// Port 0 counts as 1.
    package init(_ numbers: ClosedRange<UInt16>) {
        self.first = max(1, Int(numbers.lowerBound))
        self.last = max(1, Int(numbers.upperBound))
    }

    package var numbers: ClosedRange<UInt16> { UInt16(first)...UInt16(last) }

    /// `20000-20999`, or one port; parsing gives it back.
    package var description: String { first == last ? "\(first)" : "\(first)-\(last)" }
}

extension [PortRange] {
    /// The ports that none of the ranges has.
    package func lacking(_ ports: [Int]) -> [Int] { ports.filter { port in !contains { ($0.first...$0.last).contains(port) } } }
}

/// SHA-256 of a server's leaf certificate (DER), by which a client knows the server.
package struct CertificatePin: Sendable, Hashable, CustomStringConvertible {
    /// 32 bytes.
    package let bytes: [UInt8]

    /// Parses 64 hex digits, optionally separated by colons as OpenSSL prints them.
    package init?(_ text: String) {
        let digits = text.utf8.filter { $0 != UInt8(ascii: ":") }.compactMap { Character(Unicode.Scalar($0)).hexDigitValue }
        let colons = text.utf8.count { $0 == UInt8(ascii: ":") }
        guard digits.count == 64, text.utf8.count == 64 + colons, colons <= 31 else { return nil }
        bytes = stride(from: 0, to: 64, by: 2).map { UInt8(digits[$0] << 4 | digits[$0 + 1]) }
    }

    /// 64 lower-case hex digits.
    package var description: String {
        bytes.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
    }
}
