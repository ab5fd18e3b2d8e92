extension FilterTable {
    private static let iptablesFields: [String: Field] = [
        "-i": .input, "-o": .output, "-p": .transport, "--dport": .port, "--dports": .port, "--mark": .mark, "--state": .state,
        "--ctstate": .state, "-s": .source, "--match-set": .source, "-d": .destination, "--dst-type": .destinationType,
    ]
    private static let nftFields: [String: Field] = [
        "iif": .input, "iifname": .input, "oif": .output, "oifname": .output, "meta l4proto": .transport,
        "ip protocol": .transport,
        "tcp dport": .port, "udp dport": .port, "th dport": .port, "meta mark": .mark, "ct state": .state, "ct status": .state,
        "meta nfproto": .family,
        "meta protocol": .family, "ip saddr": .source, "ip daddr": .destination,
    ]

    /// Parses the output of `iptables-save -t filter`.
    init(iptables text: String) {
        self.init(name: "ip filter")
        for line in text.split(separator: "\n") {
            let words = Self.words(of: line)
            guard words.count > 1 else { continue }
            if words[0].hasPrefix(":") {
                let name = String(words[0].dropFirst())
                self.chains[name] = Chain(hook: words[1] == "-" ? nil : name.lowercased(), blocksByDefault: words[1] == "DROP")
            } else if words[0] == "-A" {
                self.chains[words[1]]?.rules.append(Self.iptablesRule(words[2...], text: String(line)))
            }
        }
    }

    private static func iptablesRule(_ words: ArraySlice<String>, text: String) -> Rule {
        var rule = Rule(text: text)
        var rest = words
        var isNegated = false
        while rule.verdict == nil, let option = rest.popFirst() {
            defer { isNegated = option == "!" }
            switch option {
            case "!": break
            case "-m", "--comment": _ = rest.popFirst()
            case "src": break
            case "-g": rule.verdict = rest.first.map(Verdict.goto)
            case "-j": rule.verdict = rest.first.map { Self.verdict($0.lowercased()) ?? .jump($0) }
            default:
                let field: Field = Self.iptablesFields[option] ?? .unknown
                let values = field == .unknown ? [] : Self.items(of: rest.popFirst() ?? "")
                rule.conditions.append(Condition(field: field, values: values, isNegated: isNegated))
            }
        }
        return rule
    }

    /// The tables for IPv4 in the output of `nft --stateless list ruleset`.
    static func tables(nft text: String) -> [FilterTable] {
        var tables: [FilterTable] = []
        var chain: String?
        for line in text.replacing(",\n", with: ",").split(separator: "\n") {
            let words = Self.words(of: line)
            switch (words.first, chain) {
            case ("table", nil): tables.append(FilterTable(name: words.dropFirst().prefix(2).joined(separator: " ")))
            case ("chain", nil) where !tables.isEmpty: chain = words.dropFirst().first
            case ("}", _): chain = nil
            case ("type", let name?):
                tables[tables.count - 1].chains[name] = Chain(
                    hook: words.dropFirst(3).first, blocksByDefault: words.last == "drop;")
            case (_, let name?):
                let rule = Rule(text: String(line.drop(while: \.isWhitespace)))
                tables[tables.count - 1].chains[name, default: Chain()].rules += Self.nftRules(words[...], continuing: rule)
            default: break
            }
        }
        return tables.filter { $0.name.hasPrefix("ip ") || $0.name.hasPrefix("inet ") }
    }

    /// A verdict map becomes one rule for each of its entries.
    private static func nftRules(_ words: ArraySlice<String>, continuing start: Rule) -> [Rule] {
        var rule = start
        var rest = words
        while rule.verdict == nil, let word = rest.popFirst() {
            if ["tcp", "udp", "icmp", "icmpv6"].contains(word) {
                rule.conditions.append(Condition(field: .transport, values: [word]))
            }
            if let field = Self.nftFields[word] ?? Self.nftFields["\(word) \(rest.first ?? "")"] {
                if Self.nftFields[word] == nil { rest.removeFirst() }
                if rest.first == "vmap", let map = rest.dropFirst().first, map.hasPrefix("{") {
                    return Self.expand(map, of: field, rule)
                }
                // As in the rule that doctor prints for intercepted connections: `meta mark & 0x0000ffff == 0x00001000`.
                if field == .mark, case let parts = Array(rest.prefix(4)), parts.count == 4, parts[0] == "&" {
                    rule.conditions.append(
                        Condition(field: .mark, values: ["\(parts[3])/\(parts[1])"], isNegated: parts[2] == "!="))
                    rest.removeFirst(4)
                    continue
                }
                let isNegated = rest.first == "!="
                if isNegated { rest.removeFirst() }
                // A concatenation, or a named map.
                let isPlain = rest.first != "." && rest.first != "vmap"
                rule.conditions.append(
                    Condition(field: field, values: isPlain ? Self.items(of: rest.popFirst() ?? "") : [], isNegated: isNegated))
                continue
            }
            switch word {
            case "counter", "log": break
            case "prefix", "level": _ = rest.popFirst()
            case "ip6": rule.conditions.append(Condition(field: .family, values: [word]))
            case "jump": rule.verdict = rest.first.map(Verdict.jump)
            case "goto": rule.verdict = rest.first.map(Verdict.goto)
            // The verdict map's key is unknown, and any entry may accept.
            case "vmap": rule.verdict = .accept
            default:
                rule.verdict = Self.verdict(word)
                if rule.verdict == nil { rule.conditions.append(Condition(field: .unknown)) }
            }
        }
        return [rule]
    }

    private static func expand(_ map: String, of field: Field, _ rule: Rule) -> [Rule] {
        Self.items(of: map).flatMap { entry -> [Rule] in
            let words = Self.words(of: entry[...])
            var branch = rule
            branch.conditions.append(Condition(field: field, values: Array(words.prefix(1))))
            return Self.nftRules(words.dropFirst(2), continuing: branch)
        }
    }

    private static func verdict(_ word: String) -> Verdict? {
        let verdicts: [String: Verdict] = ["accept": .accept, "drop": .block, "reject": .block, "return": .return]
        return verdicts[word]
    }

    /// Splits `a,b` or `{ a, b }`.
    private static func items(of list: String) -> [String] {
        list.split(whereSeparator: "{,}".contains).map { $0.split(whereSeparator: \.isWhitespace).joined(separator: " ") }
    }
}
