import Settings

/// The contents of a configuration file, without its layout. Quoting and the order of keys do not affect equality.
enum ConfigValue: Equatable, Sendable {
    case nothing
    case text(String, quoted: Bool)
    case list([ConfigValue])
    case mapping([(key: String, value: ConfigValue)])

    init(_ node: ConfigNode) {
        self =
            switch node.content {
            case .nothing: .nothing
            case .text(let text, let quoted): .text(text, quoted: quoted)
            case .list(let items): .list(items.map(Self.init))
            case .mapping(let entries): .mapping(entries.map { ($0.key, Self($0.value)) })
            }
    }

    /// Nil unless it is valid YAML.
    init?(parsing text: String) {
        guard let node = ConfigDocument.parse(SharedSettings.yaml(inStored: text), report: Report(file: "")) else { return nil }
        self.init(node)
    }

    static func == (left: ConfigValue, right: ConfigValue) -> Bool {
        switch (left, right) {
        case (.nothing, .nothing): true
        case (.text(let one, _), .text(let other, _)): one == other
        case (.list(let one), .list(let other)): one == other
        case (.mapping, .mapping): Set(left.keys) == Set(right.keys) && left.keys.allSatisfy { left[$0] == right[$0] }
        default: false
        }
    }

    var isMapping: Bool { if case .mapping = self { true } else { false } }
    var keys: [String] { if case .mapping(let entries) = self { entries.map(\.key) } else { [] } }

    subscript(key: String) -> ConfigValue? {
        if case .mapping(let entries) = self { entries.last { $0.key == key }?.value } else { nil }
    }

    /// - Parameter path: such as `server.cluster.advertise`.
    func value(at path: String) -> ConfigValue? { path.split(separator: ".").reduce(Optional(self)) { $0?[String($1)] } }

    /// The value on one line, in YAML's flow style.
    var inline: String {
        switch self {
        case .nothing: "null"
        case .text(let text, let quoted): Self.scalar(text, quoted: quoted)
        case .list(let items): "[\(items.map(\.inline).joined(separator: ", "))]"
        case .mapping(let entries): "{\(entries.map { "\(Self.scalar($0.key)): \($0.value.inline)" }.joined(separator: ", "))}"
        }
    }

    /// The lines of `key` with this value; mappings are in block style.
    func lines(key: String, indent: String) -> [String] {
        guard case .mapping(let entries) = self, !entries.isEmpty else { return ["\(indent)\(Self.scalar(key)): \(self.inline)"] }
        return ["\(indent)\(Self.scalar(key)):"] + entries.flatMap { $0.value.lines(key: $0.key, indent: indent + "  ") }
    }

    private static func scalar(_ text: String, quoted: Bool = false) -> String {
        if !quoted, !text.isEmpty, text.allSatisfy({ $0.isLetter || $0.isNumber || "._/$-".contains($0) }) { return text }
        return "\"\(text.replacing("\\", with: "\\\\").replacing("\"", with: "\\\"").replacing("\n", with: "\\n"))\""
    }
}
