import Addresses
import Settings

/// The nftables ruleset that diverts TCP connections to certain addresses to a transparent listener.
///
/// `prerouting` and `output` run just after kube-proxy's DNAT (priority -100), so they see real endpoints. `output` only marks the
/// host's own packets; policy routing then sends them through `lo` into `prerouting`, where TPROXY assigns them to the listener.
///
/// That assignment is lost for packets that come from a bridge with br_netfilter, which is how flannel and the bridge plugin attach
/// pods. So `forwarded` rewrites the destination of whatever comes from another network namespace to the listener's own address.
package struct InterceptRules: Sendable {
    package static let table = "inet gotunnel"

    private let targets: [HostPort]
    private let settings: InterceptSettings
    private let families: [AddressFamily]

    /// - Parameter targets: those with a name instead of an address are ignored.
    package init(targets: [HostPort], settings: InterceptSettings, hasIPv6: Bool) {
        self.targets = targets
        self.settings = settings
        self.families = AddressFamily.all(hasIPv6: hasIPv6)
    }

    /// A connection is marked in conntrack when it begins and diverted by that mark from then on. An apiserver's address leaves
    /// the list whenever that apiserver restarts, and connections that were made to it, but are served by another, must not go
    /// silent.
    package var ruleset: Ruleset {
        let (mark, port) = ("0x" + String(self.settings.mark, radix: 16), self.settings.port)
        let selecting = { (family: AddressFamily) in
            "\(family.keyword) daddr . tcp dport @apiserver_\(family.keyword) ct mark set ct mark or \(mark)"
        }
        let isSelected = "ct direction original ct mark and \(mark) == \(mark)"
        let marking = self.families.map(selecting) + ["\(isSelected) meta mark set meta mark or \(mark)"]
        let diverting = self.families.map { "meta l4proto tcp \(isSelected) tproxy \($0.listener(port: port)) accept" }
        let chains = [
            Ruleset.chain(
                "forwarded", "nat hook prerouting priority -110",
                self.families.map { "\(selecting($0)) dnat \($0.listener(port: port))" }),
            Ruleset.chain("prerouting", "filter hook prerouting priority -90", marking + diverting),
            Ruleset.chain("output", "route hook output priority -90", marking),
        ]
        let sets = self.families.map { Ruleset.set("apiserver_\($0.keyword)", of: self.targets, $0) }
        return Ruleset(table: Self.table, blocks: sets + chains, check: "list table \(Self.table)")
    }
}
