import Glibc
import Settings

/// The part of interception that lives in the kernel and outlasts the process: the nftables table and policy routing. Every
/// method blocks.
package struct KernelRules: Sendable {
    private let nftables: Nftables
    private let routing: PolicyRouting
    private let settings: ClientKubernetesSettings
    private let hasIPv6: Bool
    /// What was installed last, and how nftables listed it then.
    private var installed: (rules: InterceptRules, listing: String)?

    /// Throws if the library, the capability or a kernel module is missing. Changes nothing.
    package init(_ settings: ClientKubernetesSettings, hasIPv6: Bool) throws(InterceptError) {
        try PolicyRouting.checkPermission()
        self.nftables = try Nftables()
        self.settings = settings
        self.hasIPv6 = hasIPv6
        self.routing = PolicyRouting(
            mark: settings.mark, table: UInt32(settings.routeTable), families: hasIPv6 ? [AF_INET, AF_INET6] : [AF_INET])
        try self.nftables.run(self.rules(for: []).script, isDryRun: true)
    }

    /// Makes the kernel intercept exactly these addresses. Returns whether another program had removed or changed the rules.
    package mutating func enforce(_ targets: [HostPort]) throws(InterceptError) -> Bool {
        let rules = self.rules(for: targets)
        let list = "list table \(InterceptRules.table)"
        let lackedRouting = try self.routing.install()
        let isIntact = self.installed.map { (try? self.nftables.run(list)) == $0.listing }
        if isIntact != true || self.installed?.rules != rules {
            try self.nftables.run(rules.script)
            self.installed = (rules, try self.nftables.run(list))
        }
        return isIntact.map { !$0 || lackedRouting } ?? false
    }

    package func remove() throws(InterceptError) {
        try self.nftables.run(InterceptRules.removal)
        try self.routing.remove()
    }

    private func rules(for targets: [HostPort]) -> InterceptRules {
        InterceptRules(
            targets: targets, mark: self.settings.mark, listenerPort: self.settings.interceptPort, hasIPv6: self.hasIPv6)
    }
}
