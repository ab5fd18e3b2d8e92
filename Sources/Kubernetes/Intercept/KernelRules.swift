import Addresses
import Netlink
import Settings

/// What `RuleEnforcer` needs of the kernel, so that it can be tested without root. Every method blocks.
protocol RuleInstaller: Sendable {
    /// Makes the kernel have exactly this table. Returns whether another program had removed or changed the rules.
    mutating func enforce(_ ruleset: Ruleset) throws(KernelError) -> Bool
    func remove() throws(KernelError)
}

/// The part of interception that lives in the kernel and outlasts the process: the nftables tables and policy routing. Every
/// method blocks.
package struct KernelRules: RuleInstaller {
    private struct Installed {
        var ruleset: Ruleset
        var listing: Nftables.Listing
        /// Of `RoutingChanges`, when the routes were last compared.
        var generation: Int
    }

    private let routing: PolicyRouting
    private let changes: RoutingChanges
    private var owners: [String: PolicyRouting.Owner] = [:]
    /// The keys are the tables' names.
    private var installed: [String: Installed] = [:]

    /// Throws if the capability or a kernel module is missing. Changes nothing.
    package init(_ settings: InterceptSettings, hasIPv6: Bool) throws(KernelError) {
        try PolicyRouting.checkPermission()
        let missing: [KernelFeature] = KernelFeature.missing(among: KernelFeature.interception)
        guard missing.isEmpty else { throw KernelError(lacking: missing) }
        self.routing = PolicyRouting(settings, hasIPv6: hasIPv6)
        self.changes = try RoutingChanges()
        let rules = InterceptRules(settings, hasIPv6: hasIPv6)
        if settings.includesApiserver { try self.adopt(rules.apiserver(at: []), as: .apiserver) }
        if settings.includesPods { try self.adopt(rules.pods(in: [], kubelets: []), as: .pods) }
    }

    package init(_ settings: ClientKubernetesSettings, hasIPv6: Bool) throws(KernelError) {
        try self.init(settings.intercept, hasIPv6: hasIPv6)
    }

    private mutating func adopt(_ empty: Ruleset, as owner: PolicyRouting.Owner) throws(KernelError) {
        try Nftables.check(empty)
        self.owners[empty.table] = owner
    }

    package mutating func enforce(_ ruleset: Ruleset) throws(KernelError) -> Bool {
        let before = self.installed[ruleset.table]
        let generation = self.changes.generation
        let isNew = before?.ruleset != ruleset
        let found = try Nftables.listing(of: ruleset)
        var listing = found
        var lackedRouting = false
        if let owner = self.owners[ruleset.table], isNew || before?.generation != generation {
            lackedRouting = try self.routing.install(ruleset.sets, of: owner)
        }
        if isNew || before?.listing != found {
            // If a packet is counted before this listing, so is the next one.
            listing = try Nftables.install(ruleset)
        }
        self.installed[ruleset.table] = Installed(ruleset: ruleset, listing: listing, generation: generation)
        if let sample = ruleset.sets.lazy.compactMap(\.destinations.first).first { try self.routing.verify(sample.network) }
        // A counter that has moved is not another program's doing.
        let wasChanged = (found.rules.count, found.elementCount) != (listing.rules.count, listing.elementCount)
        return !isNew && (lackedRouting || wasChanged)
    }

    package func remove() throws(KernelError) {
        try self.removeTables()
        try self.routing.remove()
    }

    func removeTables() throws(KernelError) {
        for (table, owner) in self.owners {
            try Nftables.remove(table: table)
            try self.routing.removeRoutes(of: owner)
        }
    }
}
