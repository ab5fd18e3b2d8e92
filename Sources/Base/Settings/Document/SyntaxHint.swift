import Addresses
import Support
import Yams

/// Describes a YAML syntax error. The library's own description is never used, because it quotes lines of the file, which may
/// contain a token.
struct SyntaxHint {
    let line: Int?
    let text: String
    let hint: String

    init(_ error: any Error, in yaml: String) {
        switch error {
        case YamlError.scanner(_, let problem, let mark, _), YamlError.parser(_, let problem, let mark, _),
            YamlError.composer(_, let problem, let mark, _):
            line = mark.line
            text = problem.contains("nesting level") ? "it is nested too deeply" : PrintableText.clean(problem)
            let lines = yaml.split(separator: "\n", omittingEmptySubsequences: false)
            hint = lines.dropFirst(max(0, mark.line - 1)).first.flatMap(Self.lineAdvice) ?? Self.advice(problem)
        case YamlError.reader(let problem, let offset, _, let yaml):
            line = offset.map { 1 + yaml.prefix($0).unicodeScalars.count { $0 == "\n" } }
            text = PrintableText.clean(problem)
            // UTF-16 without a byte order mark arrives here too.
            hint = "remove the control characters, or save it as UTF-8"
        default:
            line = nil
            text = "it cannot be parsed"
            hint = "compare it with gotunnelctl config example"
        }
    }

    /// A hint derived from the offending line. Brackets and braces are YAML syntax, so an IPv6 address needs quotes, and so
    /// does a variable inside `[]` or `{}`.
    private static func lineAdvice(_ line: Substring) -> String? {
        if line.hasPrefix("```") { return "remove the Markdown code fences (```)" }
        for word in line.prefix(4_096).split(whereSeparator: { $0 == " " || $0 == "," }) {
            let isInList = word.hasPrefix("[[")
            let bare = word.dropFirst(isInList ? 1 : 0)
            guard bare.first == "[", let end = bare.firstRange(of: "]:")?.upperBound,
                let address = HostPort(String(bare[..<end] + bare[end...].prefix(while: \.isNumber)))
            else { continue }
            return "put an IPv6 address in quotes: " + (isInList ? "[\"\(address)\"]" : "\"\(address)\"")
        }
        guard line.contains(" ${") || line.contains("[${") else { return nil }
        return "put a value with a variable in quotes, as in \"${NAME}\""
    }

    /// The likely cause of a syntax error.
    private static func advice(_ problem: String) -> String {
        if problem.contains("cannot start any token") {
            return "indent with spaces, not tabs, and quote text that starts with @ or `"
        }
        if problem.contains("mapping values are not allowed") {
            return "quote text that contains a colon and a space, or fix the indentation"
        }
        if problem.contains("could not find expected ':'") { return "write key: value, with a space after the colon" }
        if problem.contains("undefined alias") { return "quote text that starts with *" }
        if problem.contains("did not find expected") { return "fix the indentation, quotes or brackets here or just above" }
        return "compare it with gotunnelctl config example"
    }
}
