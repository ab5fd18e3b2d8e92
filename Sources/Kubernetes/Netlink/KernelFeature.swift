import Addresses
import CNetlink
import Glibc

/// A part of Linux that a vendor's kernel may lack. Each is tried, because a kernel's configuration may be hidden, and a module
/// that it lists may be gone.
package enum KernelFeature: Sendable, CaseIterable, CustomStringConvertible {
    case policyRouting, ipv6PolicyRouting, tun
    case nftables, conntrack, counter, natChains, nat, masquerade, reject, socket, tproxy

    /// What interception and the pod network need.
    package static let interception: [KernelFeature] = [.policyRouting, .nftables, .conntrack, .counter] + Self.diversion
    /// The part of that which the node network does not need.
    package static let diversion: [KernelFeature] = [.socket, .tproxy]
    /// What every machine of the node network needs.
    package static let nodeNetwork: [KernelFeature] = [
        .policyRouting, .tun, .nftables, .conntrack, .counter, .natChains, .nat, .masquerade, .reject,
    ]

    /// Nil if it can only be built into the kernel.
    package var module: String? { self.names.module }

    package var description: String { "\(self.names.module ?? "policy routing") (CONFIG_\(self.names.option))" }

    private var names: (module: String?, option: String) {
        switch self {
        case .policyRouting: (nil, "IP_MULTIPLE_TABLES")
        case .ipv6PolicyRouting: (nil, "IPV6_MULTIPLE_TABLES")
        case .tun: ("tun", "TUN")
        case .nftables: ("nf_tables", "NF_TABLES_INET")
        case .conntrack: ("nft_ct", "NFT_CT")
        // Since Linux 5.17 it is a part of nf_tables.
        case .counter: ("nft_counter", "NFT_COUNTER")
        case .natChains: ("nft_chain_nat", "NFT_NAT")
        case .nat: ("nft_nat", "NFT_NAT")
        case .masquerade: ("nft_masq", "NFT_MASQ")
        case .reject: ("nft_reject_inet", "NFT_REJECT_INET")
        case .socket: ("nft_socket", "NFT_SOCKET")
        case .tproxy: ("nft_tproxy", "NFT_TPROXY")
        }
    }

    /// Leaves out a feature that cannot be tried because another is missing. It changes nothing, but the kernel may load modules.
    package static func missing(among features: [KernelFeature]) -> [KernelFeature] {
        features.filter { $0.isMissing && !$0.prerequisites.contains(where: \.isMissing) }
    }

    /// False if this process may not try it.
    package var isMissing: Bool {
        switch self {
        case .policyRouting: Self.lacksRules(.ipv4)
        case .ipv6PolicyRouting: Self.lacksRules(.ipv6)
        case .tun: Self.lacksTUN
        case .nftables: Self.refuses([])
        case .conntrack: Self.refuses([.established])
        case .counter: Self.refuses([.counter])
        case .natChains: Self.refuses([], kind: .nat)
        case .nat: Self.refuses([.sourceNAT(.loopback)], kind: .nat, hook: .postrouting)
        case .masquerade: Self.refuses([.masquerade], kind: .nat, hook: .postrouting)
        case .reject: Self.refuses([.reject(.udp)], hook: .input)
        case .socket: Self.refuses([.transparentSocket])
        case .tproxy: Self.refuses([.transport(.tcp), .tproxy(.ipv4, port: 1)])
        }
    }

    var prerequisites: [KernelFeature] {
        switch self {
        case .policyRouting, .ipv6PolicyRouting, .tun, .nftables: []
        case .conntrack, .counter, .natChains, .reject, .socket, .tproxy: [.nftables]
        case .nat, .masquerade: [.nftables, .natChains]
        }
    }

    private static func lacksRules(_ family: AddressFamily) -> Bool {
        do {
            _ = try RoutingRule.all(family)
            return false
        } catch {
            return !error.lacks.isEmpty
        }
    }

    private static var lacksTUN: Bool {
        let descriptor: CInt = open("/dev/net/tun", O_RDWR | O_CLOEXEC)
        guard descriptor >= 0 else { return [ENOENT, ENODEV, ENXIO].contains(errno) }
        close(descriptor)
        return false
    }

    /// Sends a table with this rule in a transaction that is never committed.
    private static func refuses(
        _ rule: Ruleset.Rule, kind: Ruleset.Chain.Kind = .filter, hook: Ruleset.Chain.Hook = .prerouting
    ) -> Bool {
        let table = Ruleset(
            table: "gotunnel_probe", chains: [.init("probe", kind, hook, priority: 0, rule.isEmpty ? [] : [rule])])
        do {
            let code: CInt = try Nftables.batch(
                table.tableWithOnlySets + table.chainMessages, commits: false, on: NetlinkSocket(NETLINK_NETFILTER))
            return [ENOENT, EOPNOTSUPP, EAFNOSUPPORT].contains(code)
        } catch {
            // A sandbox that forbids netlink gives another error.
            return error.code == EPROTONOSUPPORT
        }
    }
}

extension [KernelFeature] {
    /// Such as `nft_socket (CONFIG_NFT_SOCKET), nft_tproxy (CONFIG_NFT_TPROXY)`.
    package var list: String { self.map(\.description).joined(separator: ", ") }
}
