import FoundationEssentials

extension String {
    /// The text of a file that a person has saved, without its byte order mark. Nil unless it is UTF-8, or UTF-16 with that mark,
    /// as Windows PowerShell writes it. A backup may hold such files, and nobody can convert them there.
    package init?(fileBytes bytes: [UInt8]) {
        let declaresUTF16: Bool = bytes.starts(with: [0xFF, 0xFE]) || bytes.starts(with: [0xFE, 0xFF])
        // Foundation would drop half a code unit silently.
        if declaresUTF16, !bytes.count.isMultiple(of: 2) { return nil }
        self.init(data: Data(bytes), encoding: declaresUTF16 ? .utf16 : .utf8)
    }
}
