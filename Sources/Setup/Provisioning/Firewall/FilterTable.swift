import Addresses

/// A table of iptables or nftables, as far as it is needed to tell what happens to the first packet of a connection. Pure.
///
/// A rule can depend on what is unknown, such as the source. A packet counts as blocked only if no such rule could accept it.
struct FilterTable {
    struct Packet {
        /// `input` or `forward`.
        var hook: String = "input"
        /// Nil if it is unknown.
        var input: String?
        var output: String?
        var transport: String = "tcp"
        var port: Int
        var mark: UInt32 = 0
        /// Whether its source is one that no rule names. Otherwise the source is unknown.
        var isFromStranger: Bool = false
        /// Nil if it is unknown.
        var destination: IPAddress?
    }

    enum Field {
        case input, output, transport, port, mark, state, family, source, destination, destinationType, unknown
    }

    struct Condition {
        var field: Field
        /// Any of them matches.
        var values: [String] = []
        var isNegated: Bool = false
    }

    enum Verdict {
        case accept, block, `return`
        case jump(String)
        case goto(String)
    }

    struct Rule {
        /// The rule as its program lists it.
        var text: String
        var conditions: [Condition] = []
        var verdict: Verdict?
    }

    struct Chain {
        /// Nil for a chain that is only jumped to.
        var hook: String?
        var blocksByDefault: Bool = false
        var rules: [Rule] = []
    }

    private enum Fate: Equatable {
        case accepted, perhapsAccepted, undecided
        case blocked(rule: String)
    }

    /// The table's family and name, as nft takes them.
    var name: String = ""
    var chains: [String: Chain] = [:]

    /// The kernel allows no more.
    private static let depthLimit: Int = 16

    /// The base chain that blocks the packet, and by which rule; nil stands for its policy.
    func block(of packet: Packet) -> (chain: String, rule: String?)? {
        for (name, chain) in self.chains.sorted(by: { $0.key < $1.key }) where chain.hook == packet.hook {
            let fate = self.fate(of: packet, in: name, depth: 0)
            if case .blocked(let rule) = fate { return (name, rule) }
            if fate == .undecided, chain.blocksByDefault { return (name, nil) }
        }
        return nil
    }

    /// Whether some rule accepts the packet's port by its number, from whichever sources.
    func namesPort(of packet: Packet) -> Bool {
        self.chains.values.lazy.flatMap(\.rules).contains { rule in
            guard case .accept? = rule.verdict else { return false }
            let conditions: [Condition] = rule.conditions.filter { $0.field == .port || $0.field == .transport }
            return conditions.contains { $0.field == .port } && conditions.allSatisfy { $0.matches(packet) ?? false }
        }
    }

    private func fate(of packet: Packet, in chain: String, depth: Int) -> Fate {
        guard depth <= Self.depthLimit else { return .perhapsAccepted }
        for rule in self.chains[chain]?.rules ?? [] {
            let matches: [Bool?] = rule.conditions.map { $0.matches(packet) }
            guard let verdict = rule.verdict, !matches.contains(false) else { continue }
            let fate: Fate =
                switch verdict {
                case .accept: .accepted
                case .block: .blocked(rule: rule.text)
                case .return: .undecided
                case .jump(let target), .goto(let target): self.fate(of: packet, in: target, depth: depth + 1)
                }
            switch (verdict, fate, isCertain: !matches.contains(nil)) {
            case (_, .accepted, isCertain: false): return .perhapsAccepted
            case (.return, _, isCertain: false): return .undecided
            case (_, _, isCertain: false), (.jump, .undecided, isCertain: true): continue
            default: return fate
            }
        }
        return .undecided
    }

    /// Splits a rule at spaces outside of quotes and braces, and removes the quotes.
    static func words(of line: Substring) -> [String] {
        var words: [String] = [""]
        var isQuoted = false
        var depth = 0
        for character in line {
            if character == "\"" {
                isQuoted.toggle()
            } else if character.isWhitespace, !isQuoted, depth == 0 {
                words.append("")
            } else {
                if !isQuoted { depth += character == "{" ? 1 : character == "}" ? -1 : 0 }
                words[words.count - 1].append(character)
            }
        }
        return words.filter { !$0.isEmpty }
    }
}

extension FilterTable.Condition {
    /// Nil if it cannot be told.
    fileprivate func matches(_ packet: FilterTable.Packet) -> Bool? {
        if self.field == .source, packet.isFromStranger { return self.isNegated }
        let results: [Bool?] = self.values.map { $0.hasPrefix("@") ? nil : self.matches(packet, $0) }
        if results.contains(true) { return !self.isNegated }
        return results.isEmpty || results.contains(nil) ? nil : self.isNegated
    }

    private func matches(_ packet: FilterTable.Packet, _ value: String) -> Bool? {
        switch self.field {
        case .input, .output:
            guard let name = self.field == .input ? packet.input : packet.output else { return value == "lo" ? false : nil }
            return value.hasSuffix("+") || value.hasSuffix("*") ? name.hasPrefix(value.dropLast()) : name == value
        case .transport: return value == packet.transport
        case .state:
            guard ["snat", "dnat"].contains(value.lowercased()) else { return value.lowercased() == "new" }
            // A connection to a port of this machine needs no NAT.
            return packet.hook == "input" && packet.mark == 0 ? false : nil
        case .family: return value == "ip" || value == "ipv4"
        case .port:
            let ends: [Int?] = value.split { $0 == ":" || $0 == "-" }.map { Int($0) }
            guard case let first?? = ends.first, case let last?? = ends.last else { return nil }
            return first <= packet.port && packet.port <= last
        case .mark:
            let numbers: [UInt32] = value.split(separator: "/").compactMap { UInt32($0.trimmingPrefix("0x"), radix: 16) }
            return numbers.first.map { packet.mark & (numbers.dropFirst().first ?? .max) == $0 }
        case .destination:
            guard let range = CIDR(value) ?? IPAddress(value).map({ CIDR($0) }) else { return nil }
            return packet.destination.map(range.contains)
        // An intercepted packet is the only one in the input hook that is for another machine's address.
        case .destinationType: return packet.hook == "input" && packet.mark == 0 ? value.lowercased() == "local" : nil
        case .source, .unknown: return nil
        }
    }
}
