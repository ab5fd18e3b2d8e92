import Support

/// A character that a web page or word processor puts in the place of YAML's punctuation, and that looks the same on the screen.
package struct Lookalike {
    /// For messages, such as "a no-break space (U+00A0)".
    let name: String
    let hint: String
    private let isBlank: Bool

    init?(_ scalar: Unicode.Scalar) {
        let kind: String
        switch scalar.value {
        case 0xa0, 0x202f:
            kind = "a no-break space"
            hint = "replace it with an ordinary space"
            isBlank = true
        case 0x2000...0x200a, 0x3000:
            kind = "a typographic space"
            hint = "replace it with an ordinary space"
            isBlank = true
        case 0xad, 0x200b...0x200f, 0x2060, 0xfeff:
            kind = "an invisible character"
            hint = "remove it"
            isBlank = true
        case 0xab, 0xbb, 0x2018...0x201f:
            kind = "a typographic quote"
            hint = "use straight quotes (\")"
            isBlank = false
        case 0x2010...0x2015, 0x2212:
            kind = "a typographic dash"
            hint = "replace it with a hyphen (-)"
            isBlank = false
        case 0xff01...0xff5e:
            kind = "a full-width character"
            hint = "type it in ASCII"
            isBlank = false
        default: return nil
        }
        let digits = String(scalar.value, radix: 16, uppercase: true)
        name = "\(kind) (U+\(String(repeating: "0", count: 4 - digits.count))\(digits))"
    }

    /// The first one in a value.
    static func first(in text: String) -> Lookalike? { text.unicodeScalars.lazy.compactMap(Lookalike.init).first }

    /// Reports the first one that stands where YAML's syntax is expected. The parser would take it for text, and the errors that
    /// follow from that point elsewhere; `state_dir` would even accept a path in typographic quotes.
    static func check(_ text: String, report: Report) {
        guard !text.utf8.allSatisfy({ $0 < 0x80 }) else { return }
        let lines = text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline)
        let found = lines.enumerated().compactMap { index, line in first(inSyntaxOf: line).map { (line: index + 1, what: $0) } }
        guard let first = found.first else { return }
        let more = found.count > 1 ? ", here and on \(found.count - 1) more line\(found.count > 2 ? "s" : "")" : ""
        report.problem(first.line, nil, "the line contains \(first.what.name)", first.what.hint + more)
    }

    /// Explains why a file in another program's format was refused. Such a file is not checked beforehand, since it may work.
    package static func problem(inFile path: String, files: any FileAccess) -> Problem? {
        guard let contents = try? files.read(path, limit: 1 << 20), let text = String(fileBytes: contents.bytes) else {
            return nil
        }
        let report = Report(file: path)
        check(text, report: report)
        return report.problems.first
    }

    /// Comments, quoted text and punctuation inside a word may hold anything.
    private static func first(inSyntaxOf line: Substring) -> Lookalike? {
        var quote: Unicode.Scalar?
        var previous: Unicode.Scalar = " "
        for scalar in line.unicodeScalars {
            defer { previous = scalar }
            let startsWord = " \t[{,".unicodeScalars.contains(previous)
            if let open = quote {
                if scalar == open, previous != "\\" { quote = nil }
            } else if scalar == "#", startsWord {
                return nil
            } else if scalar == "\"" || scalar == "'", startsWord {
                quote = scalar
            } else if let found = Lookalike(scalar), found.isBlank || startsWord {
                return found
            }
        }
        return nil
    }
}
