import Foundation
import Intercept
import Netlink
import Provisioning
import Settings

/// Looks at the host's firewalls, routing rules, sysctls and CNI. It needs root.
enum NeighbourProbe {
    /// - Parameter wider: rules for these are as good.
    static func facts(
        role: Role, needs: FirewallNeeds, or wider: FirewallNeeds, intercept: InterceptSettings?
    ) async -> NeighbourFacts {
        var facts = NeighbourFacts()
        for firewall in HostFirewalls.all(for: role) where needs != FirewallNeeds() {
            guard await firewall.isActive() else { continue }
            // A firewall that cannot be asked is reported as not prepared.
            var isPrepared: Bool = (try? await firewall.accepts(wider)) ?? false
            if !isPrepared, needs != wider { isPrepared = (try? await firewall.accepts(needs)) == true }
            facts.firewalls.append(.init(name: firewall.name, isPrepared: isPrepared))
        }
        // No packet can be sent to the port from outside, so its rules are read. A trace finds all others.
        if facts.firewalls.isEmpty {
            facts.blocks = await PlainFirewall.blocks(of: FirewallNeeds(port: needs.port), uplink: HostNetworks.defaultInterface)
        }
        guard let intercept, intercept.isEnabled || needs.nodeNetwork != nil else { return facts }
        // What this user cannot read gives no finding.
        if intercept.isEnabled { facts.conflictingRules = (try? PolicyRouting(intercept, hasIPv6: false).conflicts()) ?? [] }
        let forwarding: String = HostProbe.text(of: "/proc/sys/net/ipv4/ip_forward") ?? ""
        facts.isForwarding = !forwarding.hasPrefix("0")
        // The directory is missing without a CNI.
        let files = (try? FileManager.default.contentsOfDirectory(atPath: "/etc/cni/net.d")) ?? []
        facts.cni = files.filter { file in [".conf", ".conflist", ".json"].contains(where: file.hasSuffix) }.min()
        return facts
    }
}
