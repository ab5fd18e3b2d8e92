import Settings
import Support

/// A key of a kubeconfig, present or not, with the place that an error names. Errors quote no values but the names of entries.
struct KubeconfigField {
    private let file: String
    /// Such as `users[0].user.token`; empty for the whole document.
    private let path: String
    /// If the key is absent, that of the mapping that lacks it.
    private let line: Int
    private let content: ConfigNode.Content

    private static let example: String = "compare it with the output of kubectl config view"

    /// The whole document.
    static func root(of text: String, file: String) throws(Kubeconfig.Invalid) -> KubeconfigField {
        let report = Report(file: file)
        guard let node = ConfigDocument.parse(text, report: report) else {
            let problem: Problem? = report.problems.first
            let hint: String = problem.flatMap { $0.hint.contains("gotunnelctl") ? nil : $0.hint } ?? self.example
            throw KubeconfigField(file: file, path: problem?.key ?? "", line: problem?.line ?? 1, content: .nothing)
                .invalid(problem?.message ?? "not valid YAML", hint)
        }
        return KubeconfigField(file: file, path: "", line: node.line, content: node.content)
    }

    func invalid(_ message: String, _ hint: String) -> Kubeconfig.Invalid {
        Kubeconfig.Invalid(
            Problem(file: self.file, line: self.line, key: self.path.isEmpty ? nil : self.path, message: message, hint: hint))
    }

    func field(_ key: String) throws(Kubeconfig.Invalid) -> KubeconfigField {
        let entry: ConfigNode.Entry?
        switch self.content {
        case .mapping(let entries): entry = entries.last { $0.key == key }
        case .nothing: entry = nil
        case .text, .list: throw self.invalid("expected a mapping (key: value)", Self.example)
        }
        return KubeconfigField(
            file: self.file, path: self.path.isEmpty ? key : "\(self.path).\(key)", line: entry?.line ?? self.line,
            content: entry?.value.content ?? .nothing)
    }

    /// Nil if it is absent or empty.
    func text() throws(Kubeconfig.Invalid) -> String? {
        switch self.content {
        case .text(let text, _): return text.isEmpty ? nil : text
        case .nothing: return nil
        case .list, .mapping: throw self.invalid("expected text", "write one value, in quotes if it has brackets or a colon")
        }
    }

    func items() throws(Kubeconfig.Invalid) -> [KubeconfigField] {
        switch self.content {
        case .list(let items):
            return items.enumerated().map {
                KubeconfigField(file: self.file, path: "\(self.path)[\($0)]", line: $1.line, content: $1.content)
            }
        case .nothing: return []
        case .text, .mapping: throw self.invalid("expected a list", "start each entry with a hyphen")
        }
    }

    /// The entry of `list` that this field names.
    func entry(in list: KubeconfigField) throws(Kubeconfig.Invalid) -> KubeconfigField {
        let wanted: String? = try self.text()
        var names: [String] = []
        for item in try list.items() {
            let name: String? = try item.field("name").text()
            if name == wanted { return item }
            if let name { names.append(PrintableText.quoted(name)) }
        }
        guard !names.isEmpty else { throw list.invalid("it is missing, or has no entry with a name", Self.example) }
        throw self.invalid(
            wanted.map { "\(list.path) has no entry \(PrintableText.quoted($0))" } ?? "it is missing",
            "name one of \(PrintableText.list(names, limit: 5))")
    }
}
