import Support

/// Text that is shown by systemctl or kept by the journal: one line of printable ASCII.
enum OneLine {
    /// The longest text that is not truncated, in bytes.
    static let limit = PrintableText.limit
    /// Log fields that hold our own, trusted text: notes on the configuration, and what a reload changed.
    private static let ownSentences: Set = ["note", "change"]

    /// The length limit for a log field's value. Other fields may hold untrusted text and get a lower limit.
    static func longestValue(of field: String) -> Int { self.ownSentences.contains(field) ? 1000 : self.limit }

    /// Replaces a line feed with a space and other unprintable or non-ASCII characters with `?`, so that a status text cannot
    /// inject a line that systemd would read as another assignment.
    static func clean(_ text: some StringProtocol, limit: Int = OneLine.limit) -> String {
        PrintableText.clean(String(text.prefix(limit + 1).map { $0 == "\n" ? " " : $0 }), limit: limit)
    }
}
