import Glibc

/// The kernel's filter rules, as `iptables-save` and `nft` print them.
package struct FirewallListing: Sendable {
    /// Each is empty if its program is missing.
    var iptables: String
    var nft: String

    /// Nil if this user may not read them, or they are too many. A daemon of the node network may, unless they are in
    /// iptables-legacy.
    package static func read() async -> FirewallListing? {
        async let iptables: String? = Self.output(of: ["iptables-save", "-t", "filter"])
        async let nft: String? = Self.output(of: ["nft", "--stateless", "--terse", "list", "ruleset"])
        guard let iptables = await iptables, let nft = await nft else { return nil }
        return FirewallListing(iptables: iptables, nft: nft)
    }

    private static func output(of command: [String]) async -> String? {
        let directories: [Substring] = (getenv("PATH").map { String(cString: $0) } ?? "").split(separator: ":")
        guard directories.contains(where: { access("\($0)/\(command[0])", X_OK) == 0 }) else { return "" }
        // It may take too long, or print too much.
        guard let result = try? await Subprocess.run(command, timeout: .seconds(10)) else { return nil }
        // For root, a program fails where the kernel lacks its kind of rules.
        return result.succeeded ? result.output : geteuid() == 0 ? "" : nil
    }

    /// By a chain or table that only kube-proxy makes.
    package var hasKubeProxysRules: Bool {
        self.iptables.contains(":KUBE-PROXY-FIREWALL ") || self.iptables.contains(":KUBE-PROXY-CANARY ")
            || self.nft.contains("table ip kube-proxy {")
    }

    /// The table of iptables comes first. nft also lists that of iptables-nft, but cannot show all of its matches.
    var tables: [FilterTable] {
        let iptables = FilterTable(iptables: self.iptables)
        let hasRules: Bool = iptables.chains.values.contains { !$0.rules.isEmpty }
        return [iptables]
            + FilterTable.tables(nft: self.nft).filter {
                !$0.name.hasPrefix("inet gotunnel") && ($0.name != iptables.name || !hasRules)
            }
    }
}
