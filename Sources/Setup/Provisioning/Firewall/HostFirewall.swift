import Settings

/// A firewall manager that gotunnelctl can configure. What it adds is named after the daemon, which tells it from the operator's.
package protocol HostFirewall: Sendable {
    var name: String { get }
    func isActive() async -> Bool
    /// Whether it has any of the daemon's rules, active or not.
    func hasOwnRules() async -> Bool
    /// Whether the daemon's rules are in effect, and are these.
    func accepts(_ needs: FirewallNeeds) async throws -> Bool
    /// The same two questions for a daemon, which may read the kernel's rules, but may not run ufw or firewall-cmd.
    func isActive(in listing: FirewallListing) -> Bool
    /// Ports are left out, because the operator's own rule may stand for the daemon's.
    func hasRules(for needs: FirewallNeeds, in listing: FirewallListing) -> Bool
    /// Replaces the daemon's rules. With no needs, it removes them.
    func accept(_ needs: FirewallNeeds) async throws
}
