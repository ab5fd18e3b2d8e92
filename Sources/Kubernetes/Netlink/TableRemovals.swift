import CNetlink

/// Tells at once when a table of nftables is deleted, as by `nft flush ruleset`.
package final class TableRemovals: Sendable {
    private static let pause: Duration = .milliseconds(50)
    private static let type = CInt(NFNL_SUBSYS_NFTABLES << 8) | CInt(NFT_MSG_DELTABLE.rawValue)

    private let socket: NetlinkSocket

    package init() throws(KernelError) {
        let socket = try NetlinkSocket(NETLINK_NETFILTER)
        socket.subscribe(to: NFNLGRP_NFTABLES)
        self.socket = socket
    }

    /// Runs until it is cancelled. It also calls `onRemoval` if there were too many notifications to read.
    package func follow(table: String, _ onRemoval: () -> Void) async {
        await Readiness.follow(self.socket.descriptor, pausing: Self.pause, onRemoval) {
            var isRemoved: Bool = false
            let isComplete: Bool = self.socket.readNotifications { message in
                guard message.type == Self.type else { return }
                if NetlinkAttributes(message.body.dropFirst(4))[NFTA_TABLE_NAME]?.text == table { isRemoved = true }
            }
            return isRemoved || !isComplete
        }
    }
}
