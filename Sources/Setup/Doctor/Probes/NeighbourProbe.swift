import Addresses
import AdminClient
import AdminModel
import Foundation
import Intercept
import Netlink
import Provisioning
import Settings
import Support

/// Looks at the machine's firewalls, routing rules, sysctls and CNI.
struct NeighbourProbe {
    let role: Role
    let needs: FirewallNeeds
    /// Rules for these are as good.
    let wider: FirewallNeeds
    let mappedPorts: [PlainFirewall.MappedPort]
    let intercept: InterceptSettings?
    let isRoot: Bool

    /// A range of exposures may have any number.
    private static let mappedPortLimit: Int = 1_000

    /// - Parameter listing: nil if this user may not read it.
    func facts(_ listing: FirewallListing?) async -> NeighbourFacts {
        var facts = NeighbourFacts(isRoot: self.isRoot)
        if let listing {
            let uplink: String? = MachineNetworks.defaultInterface
            facts.firewalls = await self.managers(listing)
            facts.blocks = PlainFirewall.blocks(of: self.needs, uplink: uplink, in: listing)
            // The finding about a firewall that lacks gotunnel's rules covers what it blocks.
            let isPrepared: Bool = facts.firewalls.allSatisfy(\.isPrepared)
            facts.blocks.removeAll { $0.isManaged && (!isPrepared || !$0.rule.isPort) }
            facts.closedPorts = PlainFirewall.blocks(of: self.mappedPorts, uplink: uplink, in: listing)
        } else {
            facts.unreadable = self.needs.rules + self.mappedPorts.map { .port($0.number, $0.transport) }
        }
        guard let intercept, intercept.isEnabled || self.needs.nodeNetwork != nil else { return facts }
        // Without netlink there is no interception either, which the checks `interception` and `pods` report.
        if intercept.isEnabled { facts.conflictingRules = (try? PolicyRouting(intercept, hasIPv6: false).conflicts()) ?? [] }
        let forwarding: String = MachineProbe.text(of: "/proc/sys/net/ipv4/ip_forward") ?? ""
        facts.isForwarding = !forwarding.hasPrefix("0")
        // The directory is missing without a CNI.
        let files = (try? FileManager.default.contentsOfDirectory(atPath: "/etc/cni/net.d")) ?? []
        facts.cni = files.filter { file in [".conf", ".conflist", ".json"].contains(where: file.hasSuffix) }.min()
        return facts
    }

    /// A worker that has had interception keeps the rule for its mark until the next `firewall-sync`.
    private var acceptableNeeds: [FirewallNeeds] {
        let current: [FirewallNeeds] = [self.wider, self.needs]
        guard self.role == .client, let intercept else { return current.withoutDuplicates() }
        let intercepting: [FirewallNeeds] = current.map { needs in
            var earlier: FirewallNeeds = needs
            earlier.mark = intercept.mark
            return earlier
        }
        return (current + intercepting).withoutDuplicates()
    }

    /// Root also compares the saved rules, which count after a reboot.
    private func managers(_ listing: FirewallListing) async -> [NeighbourFacts.Firewall] {
        var found: [NeighbourFacts.Firewall] = []
        let namesPorts: Bool = self.needs.ports.allSatisfy { PlainFirewall.names(port: $0, in: listing) }
        for firewall in HostFirewalls.all(for: self.role) where self.needs != FirewallNeeds() {
            guard self.isRoot ? await firewall.isActive() : firewall.isActive(in: listing) else { continue }
            // A firewall that cannot be asked is reported as not prepared.
            let hasRules: Bool = firewall.hasRules(for: self.needs, in: listing)
            var isPrepared: Bool = !self.isRoot && hasRules && namesPorts
            for needs in self.acceptableNeeds where self.isRoot && !isPrepared {
                isPrepared = (try? await firewall.accepts(needs)) ?? false
            }
            found.append(.init(name: firewall.name, isPrepared: isPrepared, lacksOnlyPorts: hasRules && !namesPorts))
        }
        return found
    }

    /// The mapped ports at which a running server listens for other machines. `FilterTable` knows only the rules for IPv4.
    /// - Parameter bind: `server.exposures.bind`.
    static func mappedPorts(of daemon: DaemonFacts, bind: String, timeout: Duration) async throws -> [PlainFirewall.MappedPort] {
        guard daemon.server != nil else { return [] }
        let admin = AdminClient(socket: daemon.socket, timeout: timeout)
        let rows: [ExposureRow] = try AdminClient.decode(try await admin.list("exposures", ListQuery()).body)
        let ports: [PlainFirewall.MappedPort] = rows.compactMap { row in
            guard let port = row.port, let address = IPAddress(row.bind ?? bind), !address.isLoopback,
                address.isAny || !address.isIPv6
            else { return nil }
            return PlainFirewall.MappedPort(
                port, row.protocol == nil ? .tcp : .udp, at: address.isAny ? nil : address,
                isForEveryone: row.allowFrom == nil && (address.isAny || address.isPublicIPv4))
        }
        return Array(ports.sorted { $0.number < $1.number }.prefix(Self.mappedPortLimit))
    }
}
