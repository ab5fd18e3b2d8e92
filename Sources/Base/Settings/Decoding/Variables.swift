import Support

/// Expands `${NAME}`, `${NAME:-default}` and `~` in the values of a configuration. What a variable holds is never parsed as YAML or
/// expanded again, so it cannot add keys.
struct Variables {
    /// Why a value cannot be expanded.
    struct Failure: Error {
        let problem: String
        let hint: String
        var isUnset = false
    }

    private static let credentials = ConfigEnvironment.credentialsVariable

    let configEnvironment: ConfigEnvironment
    /// The section is for the other program, whose environment is not known here.
    let isForeign: Bool

    /// - Parameter isSecret: a `${` that starts no variable stays as it is, because a password may hold anything.
    func expand(_ text: String, isSecret: Bool) throws(Failure) -> String {
        if let name = Self.bareName(text) {
            throw Failure(problem: "only variables in braces are expanded", hint: "write ${\(name)}")
        }
        var result = ""
        var rest = text[...]
        while let dollar = rest.firstIndex(of: "$") {
            result += rest[..<dollar]
            rest = rest[dollar...]
            if rest.hasPrefix("$${") {
                result += "${"
                rest = rest.dropFirst(3)
            } else if let reference = Self.reference(rest) {
                result += try value(of: reference.name, default: reference.fallback)
                rest = reference.rest
            } else if rest.hasPrefix("${"), !isSecret {
                throw Failure(
                    problem: "${ does not start a valid variable",
                    hint: "write ${NAME} or ${NAME:-default}, or $${ for the text ${")
            } else {
                result += "$"
                rest = rest.dropFirst()
            }
        }
        return result + rest
    }

    /// The same for a path, which may also start with `~/` or `$CREDENTIALS_DIRECTORY/`.
    /// - Parameter keepsCredentials: leave that prefix for the caller, who knows where else a credential may be.
    func expand(path: String, keepsCredentials: Bool) throws(Failure) -> String {
        let first = path.prefix { $0 != "/" }
        let rest = String(path.dropFirst(first.count))
        if first == "$\(Self.credentials)" || first == "${\(Self.credentials)}" {
            let directory = keepsCredentials ? "$\(Self.credentials)" : try value(of: Self.credentials, default: nil)
            return try directory + expand(rest, isSecret: false)
        }
        guard first.hasPrefix("~") else { return try expand(path, isSecret: false) }
        guard first == "~" else { throw Failure(problem: "~USER is not expanded", hint: "write the absolute path") }
        return try value(of: "HOME", default: nil) + expand(rest, isSecret: false)
    }

    private func value(of name: String, default fallback: Substring?) throws(Failure) -> String {
        // An empty one counts as unset: "${DIR}/state" must not become "/state".
        if let value = configEnvironment.variable(name) ?? fallback.map(String.init) { return value }
        // Shells set it without exporting it.
        if name == "HOSTNAME" { return configEnvironment.hostName }
        let shown = PrintableText.looksLikeSecret(name) ? "a variable" : "$\(PrintableText.clean(name, limit: 64))"
        throw Failure(problem: "\(shown) is not set, or empty", hint: "set it, or write the value here", isUnset: true)
    }

    private static func reference(_ text: Substring) -> (name: String, fallback: Substring?, rest: Substring)? {
        guard text.hasPrefix("${") else { return nil }
        let name = text.dropFirst(2).prefix { $0 == "_" || ($0.isASCII && ($0.isLetter || $0.isNumber)) }
        let after = text[name.endIndex...]
        guard let initial = name.first, !initial.isNumber else { return nil }
        if after.hasPrefix("}") { return (String(name), nil, after.dropFirst()) }
        let fallback = after.dropFirst(2).prefix { $0 != "}" && $0 != "$" }
        guard after.hasPrefix(":-"), text[fallback.endIndex...].hasPrefix("}") else { return nil }
        return (String(name), fallback, text[fallback.endIndex...].dropFirst())
    }

    /// The name in a value that starts as `$NAME` or `$(NAME)`, which would otherwise become a token or a directory of that name.
    private static func bareName(_ text: String) -> Substring? {
        guard text.hasPrefix("$") else { return nil }
        let word = text.dropFirst().prefix { $0 != "/" && $0 != ":" }
        let name = word.hasPrefix("(") && word.hasSuffix(")") ? word.dropFirst().dropLast() : word
        let isName = name.allSatisfy { $0 == "_" || ($0.isASCII && ($0.isUppercase || $0.isNumber)) }
        guard isName, let initial = name.first, initial.isLetter else { return nil }
        return name.count <= 64 && !PrintableText.looksLikeSecret(text) ? name : nil
    }
}
