import Support

/// A configuration or the cluster settings as lines that others may see, such as `server.exposures.bind: 0.0.0.0`.
///
/// Only what `ShareableKeys` lists is shown. Comments are left out, and variables are not expanded.
package struct ConfigOutline: Sendable {
    private struct Line: Hashable {
        let label: String
        let value: String
        /// Nothing is withheld here, so that a change of a withheld value still counts as a change. It is never printed.
        let exact: Secret

        var shown: String { "\(self.label): \(self.value)" }
    }

    package static let withheld: String = "<withheld>"
    private static let unknownKey: String = "<unknown key>"
    /// A DNS name is the longest value that has a use.
    private static let longestValue: Int = 253

    private var entries: [Line] = []

    /// There is one for each value, and one for each item of a list.
    package var lines: [String] { self.entries.map(\.shown) }

    /// The outline for an invalid configuration, in which any value may be a secret under the wrong key.
    package var linesWithoutValues: [String] { self.entries.map { "\($0.label): \(Self.withheld)" } }

    /// Nil if the text is not YAML.
    package init?(_ text: String) {
        guard ConfigFile(name: "", text: text, isOpenToOthers: false).hasSettings else { return }
        guard let root = ConfigDocument.parse(text, report: Report(file: "")) else { return nil }
        self.add(root, at: [], label: "")
    }

    /// The lines that went, marked `-`, and then those that came, marked `+`. The order of lines does not count.
    package func difference(from old: ConfigOutline) -> [String] {
        let before: Set<Line> = Set(old.entries)
        let after: Set<Line> = Set(self.entries)
        return old.entries.filter { !after.contains($0) }.map { "- \($0.shown)" }
            + self.entries.filter { !before.contains($0) }.map { "+ \($0.shown)" }
    }

    private mutating func add(_ node: ConfigNode, at path: [String], label: String) {
        let isOpen: Bool = ShareableKeys.treatment(of: path) == .shown
        switch node.content {
        case .mapping(let entries) where isOpen && !entries.isEmpty:
            for entry in entries {
                let key: String = Self.name(of: entry.key, below: path)
                self.add(entry.value, at: path + [entry.key], label: label.isEmpty ? key : "\(label).\(key)")
            }
        case .list(let items) where isOpen && !items.isEmpty:
            for item in items { self.addLine(item, at: path, label: "\(label)[]") }
        case .mapping where path.isEmpty, .nothing where path.isEmpty: break
        default: self.addLine(node, at: path, label: label)
        }
    }

    private mutating func addLine(_ node: ConfigNode, at path: [String], label: String) {
        let exact = Secret("\(path) \(Self.exactText(of: node))")
        self.entries.append(Line(label: label, value: Self.text(of: node, at: path), exact: exact))
    }

    private static func name(of key: String, below path: [String]) -> String {
        ShareableKeys.treatment(of: path + [key]) == .unknown ? Self.unknownKey : Self.word(key)
    }

    private static func text(of node: ConfigNode, at path: [String]) -> String {
        guard ShareableKeys.treatment(of: path) == .shown else { return Self.withheld }
        switch node.content {
        case .nothing: return "null"
        case .text(let text, _): return ShareableKeys.takesValue(path) ? Self.word(text) : Self.withheld
        case .list(let items): return "[\(items.map { Self.text(of: $0, at: path) }.joined(separator: ", "))]"
        case .mapping(let entries):
            let pairs: [String] = entries.map {
                "\(Self.name(of: $0.key, below: path)): \(Self.text(of: $0.value, at: path + [$0.key]))"
            }
            return "{\(pairs.joined(separator: ", "))}"
        }
    }

    private static func exactText(of node: ConfigNode) -> String {
        switch node.content {
        case .nothing: "null"
        case .text(let text, _): text
        case .list(let items): "\(items.map(Self.exactText))"
        case .mapping(let entries): "\(entries.map { "\($0.key): \(Self.exactText(of: $0.value))" }.sorted())"
        }
    }

    /// Names, addresses, numbers and paths need few characters. A text with others may be a secret under the wrong key.
    private static func word(_ text: String) -> String {
        let isPlain: Bool = text.utf8.allSatisfy { byte in
            let character = Character(Unicode.Scalar(byte))
            return character.isASCII && (character.isLetter || character.isNumber || " ._-:/*[]${}~".contains(character))
        }
        return isPlain && text.utf8.count <= Self.longestValue ? PrintableText.withoutSecrets(text) : Self.withheld
    }
}
