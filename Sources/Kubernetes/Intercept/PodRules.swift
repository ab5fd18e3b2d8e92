import Addresses
import Settings

/// The nftables ruleset that diverts TCP and UDP for other Nodes' pods, and TCP for their kubelets, to transparent listeners.
///
/// The rules match on the destination alone, just after kube-proxy's DNAT. They therefore see real endpoints, do not depend on
/// what conntrack remembers, and also deliver a local pod's replies to the socket that dialled it with a remote pod's address.
///
/// With br_netfilter, `prerouting` runs while the packet is still on the bridge, and the socket that TPROXY assigns is dropped on
/// the way to the IP layer. br_netfilter then skips the IP layer's prerouting hooks with a hook of the lowest priority. `bridged`
/// has the same priority, so it runs before that hook if it was registered later, and assigns the socket again. Otherwise `input`
/// drops the packet, which a listener of the host on the same port would get, and its counter makes `KernelRules` register the
/// chains again.
package struct PodRules: Sendable {
    package static let table = "inet gotunnel_pods"

    private let ranges: [CIDR]
    private let kubelets: [HostPort]
    private let settings: InterceptSettings
    private let families: [AddressFamily]

    package init(ranges: [CIDR], kubelets: [HostPort], settings: InterceptSettings, hasIPv6: Bool) {
        self.ranges = ranges
        self.kubelets = kubelets
        self.settings = settings
        self.families = AddressFamily.all(hasIPv6: hasIPv6)
    }

    package var ruleset: Ruleset {
        let mark = "0x" + String(self.settings.mark, radix: 16)
        let (isMarked, marking) = ("meta mark and \(mark) == \(mark)", "meta mark set meta mark or \(mark)")
        let matches = self.families.map(\.keyword).flatMap {
            ["meta l4proto { tcp, udp } \($0) daddr @pods_\($0)", "\($0) daddr . tcp dport @kubelets_\($0)"]
        }
        let diverting = self.families.map { "meta l4proto { tcp, udp } tproxy \($0.listener(port: self.settings.podPort))" }
        let chains = [
            Ruleset.chain("divert", nil, [marking] + diverting),
            Ruleset.chain(
                "bridged", "filter hook prerouting priority \(Int32.min)", matches.map { "\(isMarked) \($0) goto divert" }),
            Ruleset.chain("prerouting", "filter hook prerouting priority -90", matches.map { "\($0) goto divert" }),
            // The tunnel's own sockets are exempt, so that a route that is changing cannot make a loop.
            Ruleset.chain(
                "output", "route hook output priority -90", ["socket transparent 1 return"] + matches.map { "\($0) \(marking)" }),
            Ruleset.chain("unassigned", nil, ["socket transparent 1 return", "counter drop"]),
            Ruleset.chain("input", "filter hook input priority -90", matches.map { "\(isMarked) \($0) goto unassigned" }),
        ]
        // Listing the sets would be too expensive to repeat in a large cluster.
        return Ruleset(
            table: Self.table, blocks: self.families.flatMap(self.sets) + chains, check: "list chain \(Self.table) unassigned")
    }

    private func sets(_ family: AddressFamily) -> [[String]] {
        [
            // Ranges from different servers can overlap for a moment.
            Ruleset.set(
                "pods_\(family.keyword)", "\(family.rawValue)_addr; flags interval; auto-merge",
                self.ranges.filter { family.includes($0.network) }.map(\.description)),
            Ruleset.set("kubelets_\(family.keyword)", of: self.kubelets, family),
        ]
    }
}
