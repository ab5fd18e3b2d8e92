import Support

/// A value with its source location, for checks that compare several.
package struct Found<Value: Sendable>: Sendable {
    package let value: Value
    package let line: Int
    /// The key path.
    package let path: String
}

extension Found: Equatable where Value: Equatable {}

/// Reads one YAML mapping. It records which keys were requested, and `finish` reports the others as unknown.
///
/// Every method returns nil both for an absent key and for an invalid value; the latter is added to the report.
package final class Section {
    package let path: String
    /// The line of the section's key.
    package let line: Int
    package let report: Report
    private let entries: [ConfigNode.Entry]
    private var known: [String] = []
    /// Nil: values are taken as written. Sections within inherit it.
    var variables: Variables?
    /// Whether its key has nothing after it, as opposed to `{}`.
    private(set) var isWithoutValue = false

    /// Nil when the node is not a mapping (reported). An empty node counts as an empty mapping.
    package init?(_ node: ConfigNode, path: String, line: Int, report: Report) {
        self.path = path
        self.line = line
        self.report = report
        switch node.content {
        case .mapping(let entries): self.entries = entries
        case .nothing: self.entries = []
        case .text, .list:
            report.problem(
                node.line, path.isEmpty ? nil : path, "expected a mapping (key: value), found \(node.shown)",
                "write its keys below it, indented")
            return nil
        }
    }

    /// The path of a key of this section; a key that is not a plain word is quoted, a secret hidden.
    package func keyPath(_ key: String) -> String {
        let isPlain =
            !key.isEmpty && !PrintableText.looksLikeSecret(key)
            && key.utf8.allSatisfy { $0.isASCIILetterOrDigit || "_-".utf8.contains($0) }
        let shown = isPlain ? PrintableText.clean(key, limit: 64) : PrintableText.quoted(key)
        return path.isEmpty ? shown : "\(path).\(shown)"
    }

    /// Whether the file has the key, with a value or not.
    package func has(_ key: String) -> Bool { entries.contains { $0.key == key } }

    /// Whether a key has a list with at least one item, valid or not.
    package func hasItems(_ key: String) -> Bool {
        guard let entry = entries.last(where: { $0.key == key }), case .list(let items) = entry.value.content else {
            return false
        }
        return !items.isEmpty
    }

    /// Whether the file has the key with nothing after it, as when all lines below it are commented out.
    func isNull(_ key: String) -> Bool { has(key) && node(key) == nil }

    /// The line of a key, or of the section.
    package func line(of key: String) -> Int { entries.first { $0.key == key }?.line ?? line }

    /// The keys of this section, in the file's order.
    package var keys: [String] { entries.map(\.key) }

    private func entry(_ key: String) -> ConfigNode.Entry? {
        if !known.contains(key) { known.append(key) }
        return entries.last { $0.key == key }
    }

    /// The node of a key that has a value, for keys that take more than one form.
    package func node(_ key: String) -> ConfigNode? {
        guard let entry = entry(key), case let value = entry.value else { return nil }
        if case .nothing = value.content { return nil }
        return value
    }

    // MARK: Scalars

    /// Parses the value of a key, with its source location.
    package func found<Value>(_ key: String, _ rule: Rule<Value>) -> Found<Value>? {
        guard let entry = entry(key) else { return nil }
        if case .nothing = entry.value.content {
            report.problem(entry.line, keyPath(key), "it has no value", "\(Hint.example(rule.example)), or remove the line")
            return nil
        }
        return apply(rule, to: entry.value, path: keyPath(key), hintPrefix: "\(key): ")
    }

    package func value<Value>(_ key: String, _ rule: Rule<Value>) -> Value? { found(key, rule)?.value }

    private func apply<Value>(_ rule: Rule<Value>, to node: ConfigNode, path: String, hintPrefix prefix: String) -> Found<Value>?
    {
        guard case .text(let text, let quoted) = node.content else {
            report.problem(node.line, path, "expected \(rule.expected), found \(node.shown)", Hint.example(rule.example))
            return nil
        }
        let expanded: String
        do {
            expanded = try expand(text, for: rule)
        } catch {
            if !error.isUnset || variables?.isForeign == false { report.problem(node.line, path, error.problem, error.hint) }
            return nil
        }
        switch rule.parse(expanded, quoted) {
        case .success(let value): return Found(value: value, line: node.line, path: path)
        case .failure(let rejection):
            if let lookalike = Lookalike.first(in: expanded) {
                report.problem(node.line, path, "the value contains \(lookalike.name)", lookalike.hint)
                return nil
            }
            let shown = rule.isSecret ? "something else" : expanded == text ? node.shown : PrintableText.quoted(expanded)
            let origin = expanded != text && text.contains("${") && !rule.isSecret ? " (from \(node.shown))" : ""
            let message = (rejection.message ?? "expected \(rule.expected), found \(shown)") + origin
            report.problem(node.line, path, message, rule.hint(for: rejection, prefix: prefix))
            return nil
        }
    }

    private func expand<Value>(_ text: String, for rule: Rule<Value>) throws(Variables.Failure) -> String {
        guard let variables else { return text }
        // A block scalar, and a variable that was filled from a file, end in a line break.
        switch rule.expansion {
        case .verbatim: return text
        case .variables: return try variables.expand(text, isSecret: rule.isSecret).trimming(" \t\r\n")
        case .path: return try variables.expand(path: text, keepsCredentials: false).trimming("\r\n")
        case .credentialPath: return try variables.expand(path: text, keepsCredentials: true).trimming("\r\n")
        }
    }

    /// The expanded text of a key, for inspection before a rule parses it. Reports nothing.
    func text(_ key: String) -> String? {
        guard case .text(let text, _)? = node(key)?.content else { return nil }
        return try? expand(text, for: .argument)
    }

    // MARK: Lists

    /// The valid items of a list; nil if the key is absent. An empty value is an empty list.
    package func list<Value>(_ key: String, _ rule: Rule<Value>, example: String? = nil, most: Int = 1_000) -> [Found<Value>]? {
        let correction: String? = example == nil ? asList(key, rule).map { "write \(key): \($0)" } : nil
        let hint: String = correction ?? Hint.example(example ?? "[\(rule.example)]")
        guard let items = items(key, hint: hint, most: most) else { return nil }
        return items.enumerated().compactMap { index, node in
            apply(rule, to: node, path: "\(keyPath(key))[\(index)]", hintPrefix: "")
        }
    }

    /// For a hint: a scalar written where a list belongs, rewritten as that list.
    private func asList<Value>(_ key: String, _ rule: Rule<Value>) -> String? {
        guard !rule.isSecret, case .text(let text, _)? = node(key)?.content, text == PrintableText.clean(text),
            !PrintableText.looksLikeSecret(text), !text.contains(where: { $0 == "\"" || $0 == "\\" })
        else { return nil }
        let parts = text.split { $0 == "," || $0 == " " }.map(String.init)
        guard !parts.isEmpty, parts.allSatisfy({ (try? rule.parse(expand($0, for: rule), true).get()) != nil }) else {
            return nil
        }
        return "[\(parts.map { Int($0) == nil ? "\"\($0)\"" : $0 }.joined(separator: ", "))]"
    }

    /// As `list`, for a key that also takes one value without brackets.
    package func oneOrMore<Value>(_ key: String, _ rule: Rule<Value>, most: Int = 1_000) -> [Found<Value>]? {
        if let entry = entry(key), case .list = entry.value.content { return list(key, rule, most: most) }
        return found(key, rule).map { [$0] }
    }

    private func items(_ key: String, hint: String, most: Int) -> [ConfigNode]? {
        guard let entry = entry(key) else { return nil }
        switch entry.value.content {
        case .nothing: return []
        case .list(let items) where items.count <= most: return items
        case .list(let items):
            report.problem(entry.line, keyPath(key), "expected at most \(most) items, found \(items.count)", "remove some")
            return []
        case .text, .mapping:
            report.problem(entry.value.line, keyPath(key), "expected a list, found \(entry.value.shown)", hint)
            return nil
        }
    }

    // MARK: Nested sections

    /// The mapping under a key; nil when absent or not a mapping.
    package func section(_ key: String) -> Section? {
        guard let entry = entry(key) else { return nil }
        return child(entry.value, path: keyPath(key), line: entry.line)
    }

    private func child(_ node: ConfigNode, path: String, line: Int) -> Section? {
        let section = Section(node, path: path, line: line, report: report)
        section?.variables = variables
        section?.isWithoutValue = if case .nothing = node.content { true } else { false }
        return section
    }

    /// The mappings of a list; nil when the key is absent.
    package func sections(_ key: String, example: String, most: Int = 1_000) -> [Section]? {
        guard let items = items(key, hint: Hint.example("[\(example)]"), most: most) else { return nil }
        return items.enumerated().compactMap { index, node in
            let path = "\(keyPath(key))[\(index)]"
            if case .mapping = node.content { return child(node, path: path, line: node.line) }
            report.problem(node.line, path, "expected a mapping, found \(node.shown)", Hint.example(example))
            return nil
        }
    }

    /// Every entry of this section as a section of its own, for mappings whose keys are names that the user chose.
    package func named() -> [(key: Found<String>, section: Section)] {
        known = entries.map(\.key)
        return entries.compactMap { entry in
            let path = keyPath(entry.key)
            guard let section = child(entry.value, path: path, line: entry.line) else { return nil }
            return (Found(value: entry.key, line: entry.line, path: path), section)
        }
    }

    // MARK: Unknown keys

    /// Reports every key that was not requested. `elsewhere` names the section that a key belongs in, if any.
    package func finish(elsewhere: (String) -> String? = { _ in nil }) {
        let present = Set(entries.map(\.key))
        let candidates = known.filter { !present.contains($0) }
        let asked = Set(known)
        for entry in entries where !asked.contains(entry.key) {
            let hint: String
            if report.isFull {
                // From here on problems are only counted: spelling suggestions for 100 000 keys would take minutes.
                hint = "remove it"
            } else if entry.key == "<<" {
                hint = "write <<: *NAME, where &NAME marks a mapping"
            } else if let near = Spelling.nearest(to: entry.key, among: candidates) {
                hint = "did you mean \(near)?"
            } else if let place = elsewhere(entry.key) {
                hint = "write it under \(place)"
            } else {
                hint = "valid keys: \(known.sorted().joined(separator: ", "))"
            }
            report.problem(entry.line, keyPath(entry.key), "unknown key", hint)
        }
    }
}

extension Report {
    /// Reports each value that an earlier one of the list equals, or collides with.
    package func duplicates<Value>(_ found: [Found<Value>], what: String, hint: String, same: (Value, Value) -> Bool) {
        // Lists are short (at most 1000, by the section reader), so comparing all pairs is cheap.
        for (index, later) in found.enumerated() {
            guard let earlier = found[..<index].first(where: { same($0.value, later.value) }) else { continue }
            let place = describe(line: earlier.line, from: later.line)
            problem(later.line, later.path, "\(what) \(later.value) is already used by \(earlier.path) on \(place)", hint)
        }
    }
}

extension String {
    /// Without any of these characters at either end.
    func trimming(_ characters: String) -> String {
        var scalars = unicodeScalars.drop(while: characters.unicodeScalars.contains)
        while let last = scalars.last, characters.unicodeScalars.contains(last) { scalars.removeLast() }
        return String(scalars)
    }
}
