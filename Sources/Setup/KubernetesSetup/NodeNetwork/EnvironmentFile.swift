/// Reads an `EnvironmentFile=` as systemd does. Each character keeps its place, so that an edit can leave the rest alone. Pure.
struct EnvironmentFile {
    /// Text without its quotes and escapes, and where each character stands in the file.
    struct Text {
        var characters: [(value: Character, position: Int)] = []

        var string: String { String(self.characters.map(\.value)) }

        /// As `$NAME` in `ExecStart=` and the line `Environment=` are split. Quotes count anywhere in a word.
        var words: [Text] {
            var words = [Text()]
            var quote: Character?
            var rest = self.characters[...]
            while let next = rest.popFirst() {
                switch next.value {
                case "\\": words[words.count - 1].characters += rest.popFirst().map { [$0] } ?? []
                case quote: quote = nil
                case "\"" where quote == nil, "'" where quote == nil: quote = next.value
                case let space where space.isWhitespace && quote == nil: words.append(Text())
                default: words[words.count - 1].characters.append(next)
                }
            }
            return words.filter { !$0.characters.isEmpty }
        }
    }

    struct Assignment {
        var value = Text()
        /// Where more text would continue the value.
        var end: Int
        /// Whether that is before a closing quote.
        var isQuoted: Bool = false
    }

    /// The last for each name, which is the one that counts.
    private(set) var assignments: [String: Assignment] = [:]
    let characters: [Character]
    private var position: Int = 0

    init(_ text: String) {
        self.characters = Array(text)
        while self.next != nil {
            self.skip(while: \.isWhitespace)
            let isComment = self.next == "#" || self.next == ";"
            let name = self.skip { !$0.isNewline && (isComment || $0 != "=") }
            guard self.next == "=" else { continue }
            self.position += 1
            self.assignments[name.filter { !$0.isWhitespace }] = self.readValue()
        }
    }

    private var next: Character? { self.characters.dropFirst(self.position).first }

    @discardableResult
    private mutating func skip(while isSkipped: (Character) -> Bool) -> String {
        let skipped = self.characters.dropFirst(self.position).prefix(while: isSkipped)
        self.position += skipped.count
        return String(skipped)
    }

    /// Quotes count only at the beginning, and after another quoted part.
    private mutating func readValue() -> Assignment {
        var assignment = Assignment(end: self.position)
        while true {
            self.skip { $0.isWhitespace && !$0.isNewline }
            guard let first = self.next, !first.isNewline else { return assignment }
            assignment.isQuoted = first == "\"" || first == "'"
            if assignment.isQuoted { self.position += 1 }
            self.read(into: &assignment.value, until: assignment.isQuoted ? first : nil)
            assignment.end = self.position
            if assignment.isQuoted { self.position += 1 }
        }
    }

    private mutating func read(into text: inout Text, until quote: Character?) {
        while let character = self.next, quote == nil ? !character.isNewline : character != quote {
            self.position += 1
            if character == "\\", quote != "'", let escaped = self.next, quote == nil || "\"\\`$\n".contains(escaped) {
                if !escaped.isNewline { text.characters.append((escaped, self.position)) }
                self.position += 1
            } else {
                text.characters.append((character, self.position - 1))
            }
        }
    }
}
