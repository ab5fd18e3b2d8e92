import Settings

/// ufw drops packets for addresses other than the machine's before it applies `ufw allow`, so the mark goes into `before.rules`.
struct Ufw: HostFirewall {
    let name = "ufw"
    let owner: String

    private static let files = [(path: "/etc/ufw/before.rules", prefix: "ufw"), (path: "/etc/ufw/before6.rules", prefix: "ufw6")]

    private var begin: String { "# BEGIN \(owner), written by gotunnelctl" }
    private var end: String { "# END \(owner)" }

    // The command fails unless ufw is installed.
    func isActive() async -> Bool { (try? await run("status"))?.hasPrefix("Status: active") ?? false }

    func hasOwnRules() async -> Bool {
        if Self.files.contains(where: { (try? FileChanges.read($0.path))?.text.contains(begin) == true }) { return true }
        // The command fails unless ufw is installed.
        return (try? await addedRules())?.contains(where: isOwn) ?? false
    }

    func accepts(_ needs: FirewallNeeds) async throws -> Bool {
        guard try changedFiles(needs).isEmpty, portCommands(for: needs.ports, added: try await addedRules()).isEmpty else {
            return false
        }
        // An earlier run may have been interrupted before the reload.
        for rule in Self.rules(needs, prefix: "ufw") {
            let check = ["iptables", "--wait", "--check"] + rule.split(separator: " ").map(String.init)
            guard try await Subprocess.run(check).succeeded else { return false }
        }
        return true
    }

    /// `ufw disable` empties its chains, and leaves them in place.
    func isActive(in listing: FirewallListing) -> Bool { listing.iptables.contains("\n-A ufw-before-input ") }

    func hasRules(for needs: FirewallNeeds, in listing: FirewallListing) -> Bool {
        Self.rules(needs, prefix: "ufw").allSatisfy { listing.iptables.contains("\n-A \($0)\n") }
    }

    /// An active ufw also sets the policies of the built-in chains.
    /// - Parameter rule: nil for such a policy.
    static func owns(_ rule: String?, in table: FilterTable) -> Bool {
        rule?.hasPrefix("-A ufw-") ?? !(table.chains["ufw-before-input"]?.rules ?? []).isEmpty
    }

    static func command(accepting rule: FirewallRule) -> String {
        guard case .port(let port, let transport) = rule else { return "gotunnelctl firewall-sync" }
        return "ufw allow \(port)/\(transport.rawValue)"
    }

    func accept(_ needs: FirewallNeeds) async throws {
        var files = FileChanges(isDryRun: false)
        let changed = try changedFiles(needs)
        for (path, text) in changed { _ = try files.rewrite(path, with: text) }
        for command in portCommands(for: needs.ports, added: try await addedRules()) { try await run(command) }
        if !changed.isEmpty || !Self.rules(needs, prefix: "ufw").isEmpty, await isActive() { try await run("reload") }
    }

    /// A rule of the operator's for the port stays the only one, because it may admit only some sources.
    /// - Parameter added: the lines of `ufw show added`.
    func portCommands(for ports: [Int], added: [String]) -> [String] {
        let mentioned: [Int] = added.filter { !isOwn($0) }.flatMap { $0.split { !$0.isNumber } }.compactMap { Int($0) }
        let wanted: [Int] = ports.filter { !mentioned.contains($0) }
        let own = added.filter(isOwn).compactMap { $0.split { !$0.isNumber }.first.flatMap { Int($0) } }
        return own.filter { !wanted.contains($0) }.map { "delete allow \($0)/tcp" }
            + wanted.filter { !own.contains($0) }.map { "allow \($0)/tcp comment \(owner)" }
    }

    /// The text of a rules file with this daemon's block, ahead of ufw's own rules.
    func editing(_ text: String, for needs: FirewallNeeds, prefix: String) throws(SetupError) -> String {
        var lines = text.split(separator: "\n", omittingEmptySubsequences: false).map(String.init)
        if let first = lines.firstIndex(of: begin), let last = lines[first...].firstIndex(of: end) {
            lines.removeSubrange(first...last)
        }
        let rules = Self.rules(needs, prefix: prefix).map { "-A \($0)" }
        guard !rules.isEmpty else { return lines.joined(separator: "\n") }
        guard let anchor = lines.lastIndex(where: { $0.hasPrefix(":\(prefix)-") }) else {
            throw SetupError(.configuration, "ufw's before.rules does not declare the chain \(prefix)-before-input")
        }
        lines.insert(contentsOf: [begin] + rules + [end], at: anchor + 1)
        return lines.joined(separator: "\n")
    }

    private static func rules(_ needs: FirewallNeeds, prefix: String) -> [String] {
        needs.managedRules.compactMap { rule -> String? in
            switch rule {
            // `portCommands` opens it.
            case .port: nil
            case .intercepted: "\(prefix)-before-input -m mark --mark \(needs.markText ?? "") -j ACCEPT"
            case .inputFromDevice, .forwardFromDevice, .forwardToDevice:
                "\(prefix)-before-\(rule.hook.rawValue) \(rule.iptablesMatch) -j ACCEPT"
            }
        }
    }

    private func changedFiles(_ needs: FirewallNeeds) throws -> [(path: String, text: String)] {
        try Self.files.compactMap { path, prefix in
            guard let old = try FileChanges.read(path)?.text else { return nil }
            let new = try editing(old, for: needs, prefix: prefix)
            return new == old ? nil : (path, new)
        }
    }

    private func isOwn(_ rule: String) -> Bool { rule.hasSuffix("comment '\(owner)'") }

    private func addedRules() async throws -> [String] {
        try await run("show added").split(separator: "\n").filter { $0.hasPrefix("ufw ") }.map(String.init)
    }

    @discardableResult
    private func run(_ words: String) async throws -> String {
        // Force the C locale, because ufw translates its messages.
        try await Subprocess.output(of: ["env", "LC_ALL=C", "LANGUAGE=C", "ufw"] + words.split(separator: " ").map(String.init))
    }
}
