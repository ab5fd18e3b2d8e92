import CNetlink
import Glibc

/// A table that turns the kernel's trace on for some packets, and the events that follow.
///
/// The table belongs to a socket (`flags owner`), so the kernel deletes it with this object, or when the process is killed.
package final class TraceTable: Sendable {
    private let owner: NetlinkSocket
    private let listener: NetlinkSocket

    /// `NFT_TABLE_F_OWNER`, which the headers before Linux 5.12 lack.
    private static let ownerFlag: UInt32 = 2
    private static let bufferBytes: CInt = 8 << 20

    package init(_ ruleset: Ruleset) throws(KernelError) {
        self.owner = try NetlinkSocket(NETLINK_NETFILTER)
        self.listener = try NetlinkSocket(NETLINK_NETFILTER)
        self.listener.setReceiveBuffer(bytes: Self.bufferBytes)
        self.listener.subscribe(to: NFNLGRP_NFTRACE)
        let table: NetlinkMessage = .nftables(
            NFT_MSG_NEWTABLE, of: ruleset.table, [.init(NFTA_TABLE_FLAGS, .network(Self.ownerFlag))])
        switch try Nftables.batch([table] + ruleset.setMessages + ruleset.chainMessages, commits: true, on: self.owner) {
        case 0: break
        case EPERM: throw KernelError("a trace needs root")
        case let code:
            throw KernelError("this kernel cannot trace (\(String(cString: strerror(code)))); it needs Linux 5.13 with nf_tables")
        }
    }

    /// The events since the last call, also those of other programs' traces. Nil if the kernel has dropped some.
    package func takeEvents() -> [TraceEvent]? {
        var events: [TraceEvent] = []
        let isComplete: Bool = self.listener.readNotifications { if let event = TraceEvent($0.body) { events.append(event) } }
        return isComplete ? events : nil
    }
}
