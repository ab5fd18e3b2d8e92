import Support
import Yams

/// Turns the text of a configuration file into `ConfigNode`s, bounded in size, depth and in what aliases can multiply.
package struct ConfigDocument {
    /// The deepest nesting accepted; a real configuration has six levels.
    static let maximumDepth = 32
    /// The maximum number of nodes, counted after aliases are followed.
    static let maximumNodes = 100_000
    /// With ten aliases, a file can grow at most fortyfold while it is composed.
    static let maximumAliases = 10

    /// The root, or nil when the file cannot be read as YAML (the report says why).
    package static func parse(_ original: String, report: Report) -> ConfigNode? {
        let text = normalised(original)
        if let line = lineOfExcessAlias(text) {
            report.problem(line, nil, "more than \(maximumAliases) YAML aliases (*name)", "write the values out")
            return nil
        }
        guard let root = compose(text, report: report) else { return nil }
        var converter = Converter(report: report, lines: text.utf8.split(separator: 0x0a, omittingEmptySubsequences: false))
        return converter.convert(root, line: 1, depth: 0)
    }

    /// The text with plain line ends, so that line and column count alike here and in the library.
    private static func normalised(_ text: String) -> String {
        var result = String.UnicodeScalarView()
        var previous: Unicode.Scalar = " "
        for scalar in text.unicodeScalars {
            defer { previous = scalar }
            if scalar == "\n", previous == "\r" { continue }
            result.append(scalar == "\r" ? "\n" : scalar)
        }
        return String(result)
    }

    private static func compose(_ text: String, report: Report) -> Node? {
        do {
            return try soleDocument(in: text, report: report)
        } catch YamlError.duplicatedKeysInMapping(let keys, let context) {
            // The library marks where the key occurs first.
            report.problem(
                context.mark.line, PrintableText.quoted(keys.first ?? ""), "this key is repeated later in its mapping",
                "merge the two, or remove one")
        } catch {
            let syntax = SyntaxHint(error, in: text)
            report.problem(syntax.line ?? 1, nil, "not valid YAML: \(syntax.text)", syntax.hint)
        }
        return nil
    }

    /// Templates leave empty documents before and after the real one.
    private static func soleDocument(in text: String, report: Report) throws -> Node? {
        let parser = try Parser(yaml: text, resolver: .basic, constructor: .default, encoding: .utf8)
        var found: Node?
        while let node = try parser.nextRoot() {
            if case .scalar(let scalar) = node, scalar.string.isEmpty { continue }
            guard found == nil else {
                report.problem(node.mark?.line ?? 1, nil, "a second YAML document", "remove the --- above this line")
                return nil
            }
            found = node
        }
        if found == nil {
            report.problem(1, nil, "the file contains no settings", "start from gotunnelctl config example server (or client)")
        }
        return found
    }

    /// The line of the first alias beyond the limit. It counts more than YAML would (in comments, in quoted text), never fewer:
    /// the library follows aliases while it looks for repeated keys, so the bound must hold before it is called.
    private static func lineOfExcessAlias(_ text: String) -> Int? {
        var line = 1
        var seen = 0
        var previous: UInt8 = 0x0a
        var starIsOpen = false
        for byte in text.utf8 {
            if starIsOpen, isAnchorByte(byte) { seen += 1 }
            if seen > maximumAliases { return line }
            starIsOpen = byte == UInt8(ascii: "*") && " \t\r\n[{,:?!".utf8.contains(previous)
            if byte == 0x0a { line += 1 }
            previous = byte
        }
        return nil
    }

    private static func isAnchorByte(_ byte: UInt8) -> Bool {
        byte == UInt8(ascii: "-") || byte == UInt8(ascii: "_") || (0x30...0x39).contains(byte) || (0x41...0x5a).contains(byte)
            || (0x61...0x7a).contains(byte)
    }
}

extension ConfigDocument {
    /// Converts the library's tree, counting nodes so that aliases cannot multiply them without bound.
    private struct Converter {
        let report: Report
        let lines: [Substring.UTF8View]
        var nodes = 0

        mutating func convert(_ node: Node, line: Int, depth: Int) -> ConfigNode? {
            nodes += 1
            let line = node.mark?.line ?? line
            guard depth <= maximumDepth, nodes <= maximumNodes else {
                report.problem(
                    line, nil, "the file is nested too deeply or is too large", "compare it with gotunnelctl config example")
                return nil
            }
            switch node {
            case .scalar(let scalar): return convert(scalar, line: line)
            case .sequence(let sequence):
                var items: [ConfigNode] = []
                for item in sequence {
                    guard let converted = convert(item, line: line, depth: depth + 1) else { return nil }
                    items.append(converted)
                }
                return ConfigNode(content: .list(items), line: line, isBlank: items.isEmpty && !closesList(on: line))
            case .mapping(let mapping): return convert(mapping, line: line, depth: depth)
            case .alias:
                report.problem(line, nil, "undefined YAML alias", "write the value out")
                return nil
            }
        }

        private func closesList(on line: Int) -> Bool {
            !lines.indices.contains(line - 1) || lines[line - 1].first { "]#".utf8.contains($0) } == UInt8(ascii: "]")
        }

        private func convert(_ scalar: Node.Scalar, line: Int) -> ConfigNode {
            let isPlain = scalar.style == .plain || scalar.style == .any
            if isPlain, ["", "~", "null", "Null", "NULL"].contains(scalar.string) {
                return ConfigNode(content: .nothing, line: line, isBlank: scalar.string.isEmpty)
            }
            return ConfigNode(content: .text(scalar.string, quoted: !isPlain), line: line)
        }

        private mutating func convert(_ mapping: Node.Mapping, line: Int, depth: Int) -> ConfigNode? {
            var entries: [ConfigNode.Entry] = []
            for (key, value) in mapping {
                guard case .scalar(let scalar) = key else {
                    report.problem(key.mark?.line ?? line, nil, "a key that is a list or a mapping", "keys are plain words")
                    return nil
                }
                let keyLine = scalar.mark?.line ?? line
                guard let converted = convert(value, line: keyLine, depth: depth + 1) else { return nil }
                entries.append(.init(key: scalar.string, line: keyLine, value: converted))
            }
            return ConfigNode(content: .mapping(merged(entries)), line: line)
        }

        /// Resolves `<<`: a mapping's own keys win, then those of the mappings that it names, in their order.
        private func merged(_ entries: [ConfigNode.Entry]) -> [ConfigNode.Entry] {
            guard let merge = entries.first(where: { $0.key == "<<" }) else { return entries }
            let sources = if case .list(let items) = merge.value.content { items } else { [merge.value] }
            var result = entries.filter { $0.key != "<<" }
            var keys = Set(result.map(\.key))
            for source in sources {
                guard case .mapping(let inherited) = source.content else { return entries }
                result += inherited.filter { keys.insert($0.key).inserted }
            }
            return result
        }
    }
}
