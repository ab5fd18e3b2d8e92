import FoundationEssentials
import Netlink
import Support

/// Has nft(8) or iptables(8) print one rule, so that the operator reads it as it was written.
enum RuleListing {
    private static let iptablesTables: Set<String> = ["raw", "mangle", "nat", "filter", "security"]
    private static let lengthLimit: Int = 300

    /// The text is nil for a policy. Without either program, it is the rule's handle.
    static func describe(_ rule: Journey.Rule) async -> (text: String?, owner: ObstacleText.Owner) {
        let chain: TraceEvent.Chain = rule.chain
        // A table of that name may also have been written with nft, and iptables then refuses to list it.
        if [.ip, .ip6].contains(chain.family), Self.iptablesTables.contains(chain.table) {
            let program: String = chain.family == .ip ? "iptables" : "ip6tables"
            // A rule that is gone has no position, and is then named by its handle.
            let position: Int? = rule.handle.flatMap { try? Nftables.position(of: $0, in: chain) }
            let text: String? = await Self.iptables("\(program)-nft", table: chain.table, chain: chain.name, position: position)
            if let text, rule.handle == nil || position != nil {
                let isDefault: Bool = await Self.lines(of: [program, "--version"]).contains { $0.contains("nf_tables") }
                return (rule.handle == nil ? nil : text, .iptables(isDefault ? program : "\(program)-nft"))
            }
        }
        guard let handle = rule.handle else { return (nil, .nftables(chain.family)) }
        let suffix = " # handle \(handle)"
        let command: [String] = [
            "nft", "--handle", "--stateless", "--", "list", "chain", "\(chain.family)", chain.table, chain.name,
        ]
        // nft joins its arguments and parses them again, so a name must not be able to end the command.
        let isPlain: Bool = (chain.table + chain.name).allSatisfy { $0.isLetter || $0.isNumber || "_-./".contains($0) }
        let line: Substring? = isPlain ? await Self.lines(of: command).last { $0.hasSuffix(suffix) } : nil
        let text: String? = line.map { Self.quoted($0.dropLast(suffix.count).drop(while: \.isWhitespace)) }
        return (text ?? "with the handle \(handle)", .nftables(chain.family))
    }

    /// Nil if the program is missing, or may not read the table.
    /// - Parameter position: nil for the policy.
    static func iptables(_ program: String, table: String, chain: String, position: Int?) async -> String? {
        let command: [String] = [program, "-w", "1", "-t", table, "-S", chain] + (position.map { ["\($0)"] } ?? [])
        return await Self.lines(of: command).first { $0.hasPrefix(position == nil ? "-P " : "-A ") }.map(Self.quoted)
    }

    static func quoted(_ rule: some StringProtocol) -> String { "\"\(PrintableText.clean(rule, limit: Self.lengthLimit))\"" }

    private static func lines(of command: [String]) async -> [Substring] {
        let finished: Spawn.Finished? = try? await Spawn.run(
            command, environment: ProcessInfo.processInfo.environment, searchesPath: true, output: .captured(limit: 4 << 20),
            timeout: .seconds(2))
        guard let finished, case .exit = finished.end else { return [] }
        return String(decoding: finished.output, as: UTF8.self).split(separator: "\n")
    }
}
