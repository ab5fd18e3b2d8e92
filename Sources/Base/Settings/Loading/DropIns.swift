/// The files that add to a configuration: `client.d/*.yaml` for `client.yaml`. They are the operator's, so that the commands that
/// write the main file need not touch them.
package enum DropIns {
    static let maximumCount: Int = 100

    /// `/etc/gotunnel/client.d` for `/etc/gotunnel/client.yaml`; nil for a name with another ending.
    package static func directory(of configuration: String) -> String? {
        [".yaml", ".yml"].first(where: configuration.hasSuffix).map { "\(configuration.dropLast($0.count)).d" }
    }

    /// In the order in which they apply. Hidden files and the backups of editors and package managers do not count.
    package static func paths(of configuration: String, in files: any FileAccess) throws(SettingsError) -> [String] {
        guard let directory = Self.directory(of: configuration) else { return [] }
        func failure(_ message: String, _ hint: String) -> SettingsError {
            SettingsError([Problem(file: directory, line: nil, key: nil, message: message, hint: hint)])
        }
        let names: [String]
        do { names = try files.names(in: directory) } catch { throw failure("cannot be read: \(error)", error.hint) }
        let chosen = names.filter { !$0.hasPrefix(".") && Self.directory(of: $0) != nil }.sorted()
        guard chosen.count <= Self.maximumCount else { throw failure("has more than \(Self.maximumCount) files", "merge some") }
        return chosen.map { "\(directory)/\($0)" }
    }
}

extension ConfigNode {
    /// Mappings are merged, lists of mappings (such as `exposures`) are appended, and any other value is replaced: a list of
    /// allowed ports or services must be able to get shorter. A key whose lines are all commented out changes nothing.
    func overlaid(by dropIn: ConfigNode) -> ConfigNode {
        guard !dropIn.isBlank else { return self }
        switch (self.content, dropIn.content) {
        case (.mapping(var entries), .mapping(let added)):
            for entry in added {
                guard let index = entries.lastIndex(where: { $0.key == entry.key }) else {
                    entries.append(entry)
                    continue
                }
                let old = entries[index]
                let value = entries[index].value.overlaid(by: entry.value)
                let line: Int = value.line == old.value.line ? old.line : entry.line
                entries[index] = Entry(key: entry.key, line: line, value: value)
            }
            return ConfigNode(content: .mapping(entries), line: self.line)
        case (.mapping, .nothing): return self
        case (.list(let items), .list(let added)) where added.contains(where: { $0.entries != nil }):
            return ConfigNode(content: .list(items + added), line: self.line)
        default: return dropIn
        }
    }

    /// Nil unless it is a mapping.
    package var entries: [Entry]? { if case .mapping(let entries) = self.content { entries } else { nil } }

    /// Returns it with `offset` added to every line number.
    func shifted(by offset: Int) -> ConfigNode {
        let content: Content =
            switch self.content {
            case .nothing, .text: self.content
            case .list(let items): .list(items.map { $0.shifted(by: offset) })
            case .mapping(let entries):
                .mapping(entries.map { Entry(key: $0.key, line: $0.line + offset, value: $0.value.shifted(by: offset)) })
            }
        return ConfigNode(content: content, line: self.line + offset, isBlank: self.isBlank)
    }
}
