/// Sizes as the configuration writes them: `16MiB`, a Kubernetes quantity such as `1Gi` or `512M`, or a bare number of bytes.
package enum ByteSize {
    private static let units: [(suffix: String, bytes: Int)] = [("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10)]
    /// No `m`: it is a thousandth to Kubernetes and a mebibyte to Docker.
    private static let prefixes: [Substring: Int] = [
        "": 1, "Ki": 1 << 10, "Mi": 1 << 20, "Gi": 1 << 30, "Ti": 1 << 40,
        "k": 1_000, "K": 1_000, "M": 1_000_000, "G": 1_000_000_000, "T": 1_000_000_000_000,
    ]

    /// The bytes of a text such as `16MiB`, or nil. At most twelve whole digits, and a product beyond `Int` is refused.
    package static func parse(_ text: String) -> Int? {
        var rest = text[...]
        guard let number = DecimalNumber(consuming: &rest, wholeDigits: 12) else { return nil }
        if rest.count > 1, rest.first == " " { rest.removeFirst() }
        if rest.last == "B" { rest.removeLast() }
        // A point without a unit may separate thousands.
        guard let unit = prefixes[rest], unit > 1 || !text.contains(".") else { return nil }
        return Int(exactly: number.times(unit))
    }

    /// The shortest exact text; `parse` gives it back.
    package static func format(_ bytes: Int) -> String {
        guard bytes > 0, let unit = units.first(where: { bytes.isMultiple(of: $0.bytes) }) else { return "\(bytes)" }
        return "\(bytes / unit.bytes)\(unit.suffix)"
    }
}
