import Addresses
import Netlink

/// While wg-quick has the default route, makes the machine dial the apiserver from the address that it has without the VPN:
///
///     ip rule add from 0.0.0.0/32 to ADDRESS ipproto tcp dport PORT lookup main
///
/// wg-quick drops packets for the VPN's address that arrive on another interface, as intercepted replies do on `lo`.
enum SourceRules {
    /// - Parameter table: the first of the daemon's routing tables.
    static func set(for endpoints: [HostPort], table: UInt32) throws(KernelError) {
        let rules = try RoutingRule.all(.ipv4)
        let priority = RulePriorities(among: rules, table: table).interception
        let hasVPN = rules.contains { $0.isInverted && $0.mask != 0 }
        let wanted: [RoutingRule] = hasVPN ? endpoints.compactMap { Self.rule(for: $0, priority: priority) } : []
        try RoutingRule.replace(rules.filter(RulePriorities.isSourceRule), with: wanted)
    }

    private static func rule(for endpoint: HostPort, priority: UInt32) -> RoutingRule? {
        // The kernel refuses a rule that names port 0 or 65535.
        guard let address = endpoint.address, !address.isIPv6, (1..<65_535).contains(endpoint.port) else { return nil }
        return RoutingRule(
            priority: priority, action: .lookUp(table: Route.mainTable), source: CIDR(.any), destination: CIDR(address),
            transport: .tcp, destinationPorts: endpoint.port...endpoint.port)
    }
}
