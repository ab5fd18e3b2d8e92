import Settings

/// The steps that bring a machine's active firewalls in line with a daemon's needs.
package enum HostFirewalls {
    package static func all(for role: Role) -> [any HostFirewall] { [Ufw(owner: role.daemon), Firewalld(role)] }

    /// Empty without an active firewall. With no needs, the steps remove what earlier ones added.
    package static func steps(for needs: FirewallNeeds, of existing: Installation) async -> [Step] {
        let role: Role = existing.role
        guard existing.machine.root.isEmpty else { return [] }
        var steps: [Step] = []
        // All clients of a machine share one set of rules, which has one port.
        if let port = needs.port, existing.nodeOwner != nil || existing.otherDialledPort != nil {
            steps.append(
                .task("open TCP port \(port)") { .skipped("the firewall's rules are another client's, so open it yourself") })
        }
        guard existing.nodeOwner == nil else { return steps }
        var needs: FirewallNeeds = needs
        needs.port = existing.otherDialledPort ?? needs.port
        let isRemoval = needs == FirewallNeeds()
        for firewall in Self.all(for: role) {
            guard isRemoval ? await firewall.hasOwnRules() : await firewall.isActive() else { continue }
            let summary =
                isRemoval
                ? "remove \(role.daemon)'s rules from \(firewall.name)" : "make \(firewall.name) accept \(needs.summary)"
            steps.append(.task(summary) { [needs] in await Self.apply(needs, to: firewall, isRemoval: isRemoval) })
        }
        return steps
    }

    /// A failure does not end the command: the operator's own rules may suffice.
    private static func apply(_ needs: FirewallNeeds, to firewall: any HostFirewall, isRemoval: Bool) async -> Outcome {
        do {
            if !isRemoval, try await firewall.accepts(needs) { return .unchanged }
            try await firewall.accept(needs)
            if isRemoval { return .done }
            if try await firewall.accepts(needs) { return .done }
            return .skipped("the rules are not in effect; see docs/reference/hosts.md")
        } catch {
            return .skipped("\(error); see docs/reference/hosts.md")
        }
    }
}
