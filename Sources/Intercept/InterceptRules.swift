import Settings

/// The nftables ruleset that diverts TCP connections to certain addresses to a transparent listener.
///
/// `prerouting` and `output` run just after kube-proxy's DNAT (priority -100), so they see real endpoints. `output` only marks the
/// host's own packets; policy routing then sends them through `lo` into `prerouting`, where TPROXY assigns them to the listener.
///
/// That assignment is lost for packets that come from a bridge with br_netfilter, which is how flannel and the bridge plugin attach
/// pods. So `forwarded` rewrites the destination of whatever comes from another network namespace to the listener's own address.
package struct InterceptRules: Sendable, Equatable {
    package static let table = "inet gotunnel"
    /// Where the listeners are bound, on no interface: the IPv4 dummy address (RFC 7600) and the IPv6 discard prefix (RFC 6666).
    /// The kernel does not route a pod's packet to a loopback address.
    package static let listenerHosts = (ipv4: "192.0.0.8", ipv6: "100::1")
    /// Adding the table first makes deleting it succeed whether or not it was there.
    package static let removal = "add table \(Self.table)\ndelete table \(Self.table)\n"

    private var addresses: [(address: IPAddress, port: Int)] {
        self.targets.compactMap { if case .address(let address) = $0.host { (address, $0.port) } else { nil } }
    }

    private let targets: [HostPort]
    private let mark: UInt32
    private let listenerPort: Int
    private let hasIPv6: Bool

    /// - Parameter targets: those with a name instead of an address are ignored.
    package init(targets: [HostPort], mark: UInt32, listenerPort: Int, hasIPv6: Bool) {
        self.targets = targets
        self.mark = mark
        self.listenerPort = listenerPort
        self.hasIPv6 = hasIPv6
    }

    /// Replaces the table in one transaction.
    ///
    /// A connection is marked in conntrack when it begins and diverted by that mark from then on. An apiserver's address leaves the
    /// list whenever that apiserver restarts, and connections that were made to it, but are served by another, must not go silent.
    package var script: String {
        let mark = "0x" + String(self.mark, radix: 16)
        let families = self.hasIPv6 ? [Family.ipv4, .ipv6] : [.ipv4]
        let selecting = { (family: Family) in
            "\(family.keyword) daddr . tcp dport @apiserver_\(family.keyword) ct mark set ct mark or \(mark)"
        }
        let listener = { (family: Family) in "\(family.keyword) to \(family.listenerHost):\(self.listenerPort)" }
        let marking =
            families.map(selecting) + ["ct direction original ct mark and \(mark) == \(mark) meta mark set meta mark or \(mark)"]
        let diverting = families.map { "meta l4proto tcp meta mark and \(mark) == \(mark) tproxy \(listener($0)) accept" }
        let chains = [
            Self.chain(
                "forwarded", "nat hook prerouting priority -110", families.map { "\(selecting($0)) dnat \(listener($0))" }),
            Self.chain("prerouting", "filter hook prerouting priority -90", marking + diverting),
            Self.chain("output", "route hook output priority -90", marking),
        ]
        let lines = ["table \(Self.table) {"] + (families.map(self.set) + chains).joined() + ["}"]
        return Self.removal + lines.joined(separator: "\n") + "\n"
    }

    private func set(_ family: Family) -> [String] {
        let elements = self.addresses.filter { $0.address.isIPv6 == (family == .ipv6) }.map { "\($0.address) . \($0.port)" }
        return ["  set apiserver_\(family.keyword) {", "    type \(family.rawValue)_addr . inet_service"]
            + (elements.isEmpty ? [] : ["    elements = { \(elements.joined(separator: ", ")) }"]) + ["  }"]
    }

    private static func chain(_ name: String, _ type: String, _ rules: [String]) -> [String] {
        ["  chain \(name) {", "    type \(type)"] + rules.map { "    \($0)" } + ["  }"]
    }

    private enum Family: String {
        case ipv4, ipv6

        var keyword: String { self == .ipv4 ? "ip" : "ip6" }
        var listenerHost: String { self == .ipv4 ? InterceptRules.listenerHosts.ipv4 : "[\(InterceptRules.listenerHosts.ipv6)]" }
    }
}
