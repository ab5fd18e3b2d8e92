import Addresses

/// One nftables table, as a script that replaces it in one transaction.
package struct Ruleset: Sendable, Equatable {
    package let table: String
    package let script: String
    /// A command whose output changes when the table has to be installed again.
    let check: String

    /// - Parameter blocks: the lines of each set and chain.
    init(table: String, blocks: [[String]], check: String) {
        self.table = table
        self.script = Self.removal(of: table) + (["table \(table) {"] + blocks.joined() + ["}\n"]).joined(separator: "\n")
        self.check = check
    }

    /// Adding the table first makes deleting it succeed whether or not it was there.
    package static func removal(of table: String) -> String { "add table \(table)\ndelete table \(table)\n" }

    /// - Parameter type: nil for a chain without a hook.
    static func chain(_ name: String, _ type: String?, _ rules: [String]) -> [String] {
        ["  chain \(name) {"] + ((type.map { ["type \($0)"] } ?? []) + rules).map { "    \($0)" } + ["  }"]
    }

    static func set(_ name: String, _ type: String, _ elements: [String]) -> [String] {
        ["  set \(name) {", "    type \(type)"]
            + (elements.isEmpty ? [] : ["    elements = { \(elements.joined(separator: ", ")) }"]) + ["  }"]
    }

    /// A set of addresses with ports. Names, and addresses of the other family, are ignored.
    static func set(_ name: String, of targets: [HostPort], _ family: AddressFamily) -> [String] {
        let elements = targets.filter { $0.address.map(family.includes) == true }.map { "\($0.host) . \($0.port)" }
        return Self.set(name, "\(family.rawValue)_addr . inet_service", elements)
    }
}

package enum AddressFamily: String, Sendable {
    case ipv4, ipv6

    package static func all(hasIPv6: Bool) -> [AddressFamily] { hasIPv6 ? [.ipv4, .ipv6] : [.ipv4] }

    /// Where the listeners are bound, on no interface: the IPv4 dummy address (RFC 7600) and the IPv6 discard prefix (RFC 6666).
    /// The kernel does not route a pod's packet to a loopback address.
    package var listenerHost: String { self == .ipv4 ? "192.0.0.8" : "100::1" }

    var keyword: String { self == .ipv4 ? "ip" : "ip6" }

    func includes(_ address: IPAddress) -> Bool { address.isIPv6 == (self == .ipv6) }

    /// The arguments of `tproxy` and `dnat`.
    func listener(port: Int) -> String {
        "\(self.keyword) to \(self == .ipv4 ? self.listenerHost : "[\(self.listenerHost)]"):\(port)"
    }
}
