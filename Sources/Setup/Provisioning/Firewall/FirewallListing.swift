import Glibc

/// The kernel's filter rules, as `iptables-save` and `nft` print them.
package struct FirewallListing: Sendable {
    /// Each is empty if its program is missing.
    var iptables: String
    var nft: String

    /// Nil if this user may not read them. A daemon of the node network may, unless they are in iptables-legacy.
    package static func read() async -> FirewallListing? {
        // Either program may be missing.
        async let iptables = try? Subprocess.run(["iptables-save", "-t", "filter"], timeout: .seconds(10))
        async let nft = try? Subprocess.run(["nft", "--stateless", "--terse", "list", "ruleset"], timeout: .seconds(10))
        let results: [Subprocess?] = await [iptables, nft]
        // For root, a program fails where the kernel lacks its kind of rules.
        guard geteuid() == 0 || results.allSatisfy({ $0?.succeeded ?? true }) else { return nil }
        let texts: [String] = results.map { $0.flatMap { $0.succeeded ? $0.output : nil } ?? "" }
        return FirewallListing(iptables: texts[0], nft: texts[1])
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
