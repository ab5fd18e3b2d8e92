import Addresses
import Glibc
import NIOCore
import Netlink

/// The sockets that TPROXY hands connections to.
package enum TransparentSocket {
    /// IP_TRANSPARENT and IPV6_TRANSPARENT of <linux/in.h> and <linux/in6.h>.
    private static let ipv4Option: CInt = 19
    private static let ipv6Option: CInt = 75

    /// A socket bound to `address` that accepts connections for foreign addresses once it listens.
    package static func bind(_ address: SocketAddress) throws(KernelError) -> CInt {
        let isIPv6 = address.protocol == .inet6
        let type = CInt(SOCK_STREAM.rawValue | SOCK_NONBLOCK.rawValue | SOCK_CLOEXEC.rawValue)
        let descriptor = socket(isIPv6 ? AF_INET6 : AF_INET, type, 0)
        var on: CInt = 1
        let size = socklen_t(MemoryLayout<CInt>.size)
        let (level, option) = isIPv6 ? (CInt(IPPROTO_IPV6), Self.ipv6Option) : (CInt(IPPROTO_IP), Self.ipv4Option)
        guard descriptor >= 0, setsockopt(descriptor, level, option, &on, size) == 0,
            setsockopt(descriptor, SOL_SOCKET, SO_REUSEADDR, &on, size) == 0,
            address.withSockAddr({ Glibc.bind(descriptor, $0, socklen_t($1)) }) == 0
        else {
            let error = KernelError("listen transparently on port \(address.port ?? 0)", errno: errno)
            if descriptor >= 0 { close(descriptor) }
            throw error
        }
        return descriptor
    }

    /// Whether IPv6 can be intercepted here: the loopback interface has it, and the kernel has its policy routing.
    package static var hasIPv6: Bool {
        IPAddress.ofThisMachine.contains { $0.isIPv6 && $0.isLoopback } && !KernelFeature.ipv6PolicyRouting.isMissing
    }
}
