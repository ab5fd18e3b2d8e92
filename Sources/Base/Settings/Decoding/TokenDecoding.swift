/// Decodes where the tokens of a section come from.
struct TokenDecoder {
    let section: Section
    let context: DecodingContext
    private var report: Report { section.report }

    init(_ section: Section, _ context: DecodingContext) {
        self.section = section
        self.context = context
    }

    /// The tokens of a server: those of its configuration, then those of `tokens_file`. Without `required`, there may be none.
    func serverTokens(weakAllowed: Bool, required: Bool) -> [TokenSettings] {
        configuredTokens(weakAllowed: weakAllowed, required: required && !section.has("tokens_file"))
            + fileTokens(weakAllowed: weakAllowed)
    }

    private func fileTokens(weakAllowed: Bool) -> [TokenSettings] {
        guard let path = section.filePath("tokens_file", "/etc/gotunnel/tokens", context), context.readsFiles else { return [] }
        do {
            return try TokensFile.read(path.value, in: context.configEnvironment, weakAllowed: weakAllowed)
        } catch {
            report.problem(path.line, path.path, error.message, error.hint)
            return []
        }
    }

    /// `token`, `token_file` or `tokens`, else `$GOTUNNEL_TOKEN`.
    private func configuredTokens(weakAllowed: Bool, required: Bool) -> [TokenSettings] {
        let single = section.secretSource("token", "token_file", context)
        let listed = section.sections(
            "tokens", example: "{id: worker-1, token_file: /etc/gotunnel/worker-1.token}", most: Bounds.tokens)
        if listed != nil, section.has("token") || section.has("token_file") {
            let other = section.has("token") ? "token" : "token_file"
            report.problem(
                section.line(of: other), section.keyPath(other), "\(other) and tokens are both given", "move it into tokens")
            return []
        }
        if let single {
            section.noteStrength(of: single, weakAllowed: weakAllowed, context)
            return [TokenSettings(source: single.value)]
        }
        // An empty list leaves the enrolled workers.
        if let listed { return tokens(listed, weakAllowed: weakAllowed) }
        return fallback(required: required).map { [TokenSettings(source: $0)] } ?? []
    }

    /// `token` or `token_file` of a client, else `$GOTUNNEL_TOKEN`.
    func clientToken(weakAllowed: Bool, required: Bool) -> SecretSource? {
        if let single = section.secretSource("token", "token_file", context) {
            section.noteStrength(of: single, weakAllowed: weakAllowed, context)
            return single.value
        }
        return required ? fallback(required: true) : nil
    }

    private static let advice =
        "add one, such as token_file: /etc/gotunnel/token (gotunnelctl token new generates it), or set $\(SecretSource.variable)"

    private func fallback(required: Bool) -> SecretSource? {
        // A key that is present but invalid has been reported already.
        if ["token", "token_file", "tokens", "tokens_file"].contains(where: section.has) { return nil }
        if context.configEnvironment.variable(SecretSource.variable) != nil { return .environment }
        if required, !context.isForeign {
            report.problem(section.line, section.keyPath("token_file"), "there is no token", Self.advice)
        }
        return nil
    }

    private func tokens(_ listed: [Section], weakAllowed: Bool) -> [TokenSettings] {
        var ids: [String: Found<String>] = [:]
        var result: [TokenSettings] = []
        for entry in listed {
            let id = entry.found("id", .label.with(example: "worker-1"))
            if !entry.has("id") {
                report.problem(entry.line, entry.keyPath("id"), "each entry of tokens needs an id", Hint.addition("id: worker-1"))
            }
            let source = entry.secretSource("token", "token_file", context)
            if source == nil, !entry.has("token"), !entry.has("token_file") {
                report.problem(
                    entry.line, entry.keyPath("token_file"), "there is no token",
                    Hint.addition("token_file: /etc/gotunnel/worker-1.token")
                )
            }
            let clients = entry.list("clients", .pattern)?.map(\.value) ?? []
            // Commenting out the last name must not make the token valid for every name.
            if entry.isNull("clients") {
                report.problem(
                    entry.line(of: "clients"), entry.keyPath("clients"), "it has no value",
                    "name the clients that may use this token, or write clients: [\"*\"] for any")
            }
            entry.finish()
            if let id, let earlier = ids.updateValue(id, forKey: id.value) {
                report.duplicates([earlier, id], what: "the id", hint: "choose another id", same: ==)
            }
            guard let source else { continue }
            entry.noteStrength(of: source, weakAllowed: weakAllowed, context)
            result.append(TokenSettings(id: id?.value, source: source.value, clients: clients))
        }
        return result
    }
}
