import Support

/// Text that is shown by systemctl or kept by the journal: one line of printable ASCII.
enum OneLine {
    /// The longest text that passes uncut, in bytes.
    static let limit = PrintableText.limit
    /// Fields of the log that hold sentences of our own: notes on the configuration, and what a reload changed.
    private static let ownSentences: Set = ["note", "change"]

    /// The longest value of a field of the log. Any but our own sentences may come from outside.
    static func longestValue(of field: String) -> Int { self.ownSentences.contains(field) ? 1000 : self.limit }

    /// Everything outside printable ASCII becomes `?`, a line feed a space: a status text must not smuggle in a line of its own,
    /// which systemd would read as another assignment.
    static func clean(_ text: some StringProtocol, limit: Int = OneLine.limit) -> String {
        PrintableText.clean(String(text.prefix(limit + 1).map { $0 == "\n" ? " " : $0 }), limit: limit)
    }
}
