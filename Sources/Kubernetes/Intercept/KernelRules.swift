import Glibc
import Settings

/// What `RuleEnforcer` needs of the kernel, so that it can be tested without root. Every method blocks.
protocol RuleInstaller: Sendable {
    /// Makes the kernel have exactly this table. Returns whether another program had removed or changed the rules.
    mutating func enforce(_ ruleset: Ruleset) throws(InterceptError) -> Bool
    func remove() throws(InterceptError)
}

/// The part of interception that lives in the kernel and outlasts the process: the nftables tables and policy routing. Every
/// method blocks.
package struct KernelRules: RuleInstaller {
    private let nftables: Nftables
    private let routing: PolicyRouting
    private let tables: [String]
    /// By table: what was installed last, and the output of its check then.
    private var installed: [String: (ruleset: Ruleset, listing: String)] = [:]

    /// Throws if the library, the capability or a kernel module is missing. Changes nothing.
    package init(_ settings: InterceptSettings, hasIPv6: Bool) throws(InterceptError) {
        try PolicyRouting.checkPermission()
        self.nftables = try Nftables()
        self.routing = PolicyRouting(
            mark: settings.mark, table: UInt32(settings.routeTable), families: hasIPv6 ? [AF_INET, AF_INET6] : [AF_INET])
        var empty: [Ruleset] = []
        if settings.includesApiserver { empty.append(InterceptRules(targets: [], settings: settings, hasIPv6: hasIPv6).ruleset) }
        if settings.includesPods {
            empty.append(PodRules(ranges: [], kubelets: [], settings: settings, hasIPv6: hasIPv6).ruleset)
        }
        self.tables = empty.map(\.table)
        for ruleset in empty { try self.nftables.run(ruleset.script, isDryRun: true) }
    }

    package init(_ settings: ClientKubernetesSettings, hasIPv6: Bool) throws(InterceptError) {
        try self.init(settings.intercept, hasIPv6: hasIPv6)
    }

    package mutating func enforce(_ ruleset: Ruleset) throws(InterceptError) -> Bool {
        let lackedRouting = try self.routing.install()
        let (before, listing) = (self.installed[ruleset.table], try? self.nftables.run(ruleset.check))
        if before?.ruleset != ruleset || before?.listing != listing {
            try self.nftables.run(ruleset.script)
            // If a packet is counted before this listing, so is the next one.
            self.installed[ruleset.table] = (ruleset, try self.nftables.run(ruleset.check))
        }
        // A counter that has moved is not another program's doing.
        return before.map { lackedRouting || $0.listing.filter(\.isLetter) != listing?.filter(\.isLetter) } ?? false
    }

    package func remove() throws(InterceptError) {
        try self.removeTables()
        try self.routing.remove()
    }

    func removeTables() throws(InterceptError) {
        for table in self.tables { try self.nftables.run(Ruleset.removal(of: table)) }
    }
}
