import CNetlink
import Synchronization

/// Tells when the machine's addresses, routes or routing rules have to be read again. Their tables can be large.
final class RoutingChanges: Sendable {
    private let socket: NetlinkSocket
    private let count = Mutex(0)

    init() throws(InterceptError) {
        self.socket = try NetlinkSocket(
            NETLINK_ROUTE,
            groups: [
                RTNLGRP_LINK, RTNLGRP_IPV4_IFADDR, RTNLGRP_IPV4_ROUTE, RTNLGRP_IPV4_RULE, RTNLGRP_IPV6_IFADDR,
                RTNLGRP_IPV6_ROUTE, RTNLGRP_IPV6_RULE, RTNLGRP_IPV4_NETCONF,
            ])
    }

    /// Differs from its earlier values if something has changed since then.
    var generation: Int {
        self.count.withLock { count in
            if self.socket.drain() { count += 1 }
            return count
        }
    }
}
