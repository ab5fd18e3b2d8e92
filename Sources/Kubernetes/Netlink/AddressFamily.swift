import Addresses
import Glibc

package enum AddressFamily: Sendable, Hashable {
    case ipv4, ipv6

    package init(_ address: IPAddress) { self = address.isIPv6 ? .ipv6 : .ipv4 }

    package static func all(hasIPv6: Bool) -> [AddressFamily] { hasIPv6 ? [.ipv4, .ipv6] : [.ipv4] }

    /// Where the listeners are bound, on no interface: the IPv4 dummy address (RFC 7600) and the IPv6 discard prefix (RFC 6666).
    package var listenerHost: String { self == .ipv4 ? "192.0.0.8" : "100::1" }

    package var listenerAddress: IPAddress { IPAddress(self.listenerHost) ?? .any }

    /// The range of all addresses.
    package var everything: CIDR { CIDR(around: self.listenerAddress, length: 0) }

    /// What nft(8) calls it.
    var keyword: String { self == .ipv4 ? "ip" : "ip6" }

    /// `AF_INET` or `AF_INET6`. Netfilter uses the same numbers.
    package var code: UInt8 { UInt8(self == .ipv4 ? AF_INET : AF_INET6) }

    var addressLength: Int { self == .ipv4 ? 4 : 16 }
}
