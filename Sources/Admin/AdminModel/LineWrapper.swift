/// Breaks the long lines of a text at spaces, so that a terminal does not break them inside a word. Pure.
///
/// What the user may copy stays on one line, however long: a word, a command within a sentence, and an indented block after an
/// empty line. A usage line is broken between its options.
package struct LineWrapper: Sendable {
    /// A command begins with one of these, unless an article makes it a noun, or follows the word `run`.
    private static let programs: Set<Substring> = [
        "gotunnelctl", "kubectl", "systemctl", "journalctl", "systemd-run", "sudo", "sysctl", "nft", "iptables", "ip6tables",
    ]
    /// No command has one of these outside quotes, so the sentence goes on there.
    private static let proseWords: Set<Substring> = [
        "a", "an", "the", "this", "that", "it", "its", "and", "or", "then", "if", "there", "here", "first", "is",
    ]
    private static let punctuation: String = ",;:.?)"
    private static let usageLabel: String = "usage: "

    private let width: Int

    package init(width: Int) {
        self.width = width
    }

    package func wrap(_ text: String) -> String {
        var lines: [String] = []
        var isBlock = false
        for line in text.split(separator: "\n", omittingEmptySubsequences: false) {
            isBlock = line.isEmpty || (isBlock && line.hasPrefix(" "))
            lines += isBlock || line.count <= self.width ? [String(line)] : self.lines(of: line)
        }
        return lines.joined(separator: "\n")
    }

    private func lines(of line: Substring) -> [String] {
        let isUsage: Bool = line.lowercased().hasPrefix(Self.usageLabel)
        let margin: Int = isUsage ? Self.usageLabel.count : self.margin(of: line)
        let units: [String] = isUsage ? Self.options(in: line.dropFirst(margin)) : Self.units(in: line.dropFirst(margin))
        var lines: [String] = [line.prefix(margin) + (units.first ?? "")]
        for unit in units.dropFirst() {
            if lines[lines.count - 1].count + 1 + unit.count <= self.width {
                lines[lines.count - 1] += " " + unit
            } else if !unit.isEmpty {
                // A long unit moves to the left, where the terminal need not break it.
                lines.append(String(repeating: " ", count: max(0, min(margin, self.width - unit.count))) + unit)
            }
        }
        return lines.map { String($0.reversed().drop { $0 == " " }.reversed()) }
    }

    /// Returns where the text of a line begins: in its last column, or else after its indentation and its bullet.
    private func margin(of line: Substring) -> Int {
        let characters: [Character] = Array(line)
        let lastColumn: Int? = characters.indices.dropFirst(2).last {
            characters[$0] != " " && characters[$0 - 1] == " " && characters[$0 - 2] == " "
        }
        let indentation: Int = line.prefix { $0 == " " }.count
        if let lastColumn, lastColumn > indentation, lastColumn <= self.width / 2 { return lastColumn }
        return indentation + (line.dropFirst(indentation).hasPrefix("- ") ? 2 : 0)
    }

    /// Returns the words, with those of a command joined. Each further space between two words gives an empty one.
    private static func units(in text: Substring) -> [String] {
        var rest: ArraySlice<Substring> = text.split(separator: " ", omittingEmptySubsequences: false)[...]
        var units: [String] = []
        while let word = rest.first {
            let isProgram: Bool = self.programs.contains(word.drop { $0 == "(" }) && units.last != "the"
            let beginsCommand: Bool = isProgram || units.last?.lowercased() == "run"
            let count: Int = beginsCommand ? max(1, self.lengthOfCommand(in: rest)) : 1
            units.append(rest.prefix(count).joined(separator: " "))
            rest = rest.dropFirst(count)
        }
        return units
    }

    /// Returns the command of a usage line, and then each option with its value: `--dir <dir>` or `[--ttl <duration>]`.
    private static func options(in usage: Substring) -> [String] {
        var options: [String] = []
        for word in usage.split(separator: " ") {
            if let last = options.indices.last, !word.hasPrefix("["), !word.hasPrefix("-") {
                options[last] += " " + word
            } else {
                options.append(String(word))
            }
        }
        return options
    }

    /// Returns how many of the first words belong to one command.
    private static func lengthOfCommand(in words: ArraySlice<Substring>) -> Int {
        var openQuote: Character?
        for (index, word) in words.enumerated() {
            if openQuote == nil, word.isEmpty || self.proseWords.contains(word) { return index }
            if openQuote == nil, let first = word.first, "'\"".contains(first) { openQuote = first }
            if word.last(where: { !self.punctuation.contains($0) }) == openQuote { openQuote = nil }
            if openQuote == nil, let last = word.last, self.punctuation.contains(last) { return index + 1 }
        }
        return words.count
    }
}
