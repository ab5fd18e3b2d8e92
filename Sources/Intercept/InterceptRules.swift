import Settings

/// The nftables ruleset that diverts TCP connections to certain addresses to a transparent listener.
///
/// Both chains run just after kube-proxy's DNAT (priority -100), so they see real endpoints and need no knowledge of Services.
/// The `output` chain only marks the host's own packets; policy routing then sends them through `lo` into `prerouting`.
package struct InterceptRules: Sendable, Equatable {
    package static let table = "inet gotunnel"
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
        let marking =
            families.map { "\($0.keyword) daddr . tcp dport @apiserver_\($0.keyword) ct mark set ct mark or \(mark)" }
            + ["ct direction original ct mark and \(mark) == \(mark) meta mark set meta mark or \(mark)"]
        let diverting = families.map {
            "meta l4proto tcp meta mark and \(mark) == \(mark) tproxy \($0.keyword) to \($0.loopback):\(self.listenerPort) accept"
        }
        let lines =
            ["table \(Self.table) {"] + families.flatMap(self.set)
            + Self.chain("prerouting", type: "filter", marking + diverting) + Self.chain("output", type: "route", marking) + ["}"]
        return Self.removal + lines.joined(separator: "\n") + "\n"
    }

    private func set(_ family: Family) -> [String] {
        let elements = self.addresses.filter { $0.address.isIPv6 == (family == .ipv6) }.map { "\($0.address) . \($0.port)" }
        return ["  set apiserver_\(family.keyword) {", "    type \(family.rawValue)_addr . inet_service"]
            + (elements.isEmpty ? [] : ["    elements = { \(elements.joined(separator: ", ")) }"]) + ["  }"]
    }

    private static func chain(_ hook: String, type: String, _ rules: [String]) -> [String] {
        ["  chain \(hook) {", "    type \(type) hook \(hook) priority -90"] + rules.map { "    \($0)" } + ["  }"]
    }

    private enum Family: String {
        case ipv4, ipv6

        var keyword: String { self == .ipv4 ? "ip" : "ip6" }
        var loopback: String { self == .ipv4 ? "127.0.0.1" : "[::1]" }
    }
}
