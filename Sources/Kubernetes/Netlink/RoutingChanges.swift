import CNetlink
import Support
import Synchronization

/// Tells when the machine's addresses, routes or routing rules have to be read again. Their tables can be large.
package final class RoutingChanges: Sendable {
    /// For what the kernel does not announce here, such as a deleted rule of nftables.
    package static let checkInterval: Duration = .milliseconds(1_500)

    private let socket: NetlinkSocket
    private let count = Mutex(0)

    /// A burst of changes is reported at most this often.
    private static let pause: Duration = .milliseconds(50)
    /// A routing daemon changes thousands of routes at once, and an overflow means that everything is read again.
    private static let bufferBytes: CInt = 4 << 20

    package init() throws(KernelError) {
        self.socket = try NetlinkSocket(
            NETLINK_ROUTE,
            groups: [
                RTNLGRP_LINK, RTNLGRP_IPV4_IFADDR, RTNLGRP_IPV4_ROUTE, RTNLGRP_IPV4_RULE, RTNLGRP_IPV6_IFADDR,
                RTNLGRP_IPV6_ROUTE, RTNLGRP_IPV6_RULE, RTNLGRP_IPV4_NETCONF,
            ])
    }

    /// For a reader of `contain`.
    package static func ofEvents() throws(KernelError) -> RoutingChanges {
        let changes = try RoutingChanges()
        changes.socket.setReceiveBuffer(bytes: Self.bufferBytes)
        return changes
    }

    /// Consumes the events since the last call, and returns whether any of them matters.
    package func contain(where matters: (RoutingEvent) -> Bool) -> Bool {
        var isFound: Bool = false
        let isComplete: Bool = self.socket.readNotifications { message in
            if !isFound, let event = RoutingEvent(message) { isFound = matters(event) }
        }
        return isFound || !isComplete
    }

    /// Calls `check` after each change, and also periodically, until it is cancelled.
    package static func watch(alsoEvery interval: Duration, check: @escaping @Sendable () -> Void) async {
        await withDiscardingTaskGroup { tasks in
            // Without the kernel's notifications, the periodic check remains.
            tasks.addTask { await (try? RoutingChanges())?.follow(check) }
            while await Task.pause(for: interval) { check() }
        }
    }

    private func follow(_ onChange: () -> Void) async {
        await Readiness.follow(self.socket.descriptor, pausing: Self.pause, onChange) {
            _ = self.generation
            return true
        }
    }

    /// Differs from its earlier values if something has changed since then.
    package var generation: Int {
        self.count.withLock { count in
            if self.socket.drain() { count += 1 }
            return count
        }
    }
}
