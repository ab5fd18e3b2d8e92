import Addresses
import Netlink
import Settings
import TunnelWire

/// Where a worker's new connections to each address of the apiserver go. Pure.
package struct ApiserverMap: Sendable, Equatable {
    /// By the address that a program dials. A target is of the same family, and may be that very address.
    package var targets: [HostPort: HostPort] = [:]
    /// The addresses for which no other apiserver may stand in, not even for a connection that is open already.
    package var pinned: Set<HostPort> = []
    /// The IPv6 addresses of a name in a cluster without IPv6. They are refused, so that its caller takes the IPv4 address.
    package var refused: [HostPort] = []

    package init() {}

    /// The mark of a socket that is to reach the very address which it dials.
    package static func bypassMark(_ intercept: InterceptSettings) -> UInt32 { NodeInput.deviceMark(intercept) }

    /// Whether conntrack has to forget a connection, because it was made before this map.
    ///
    /// A SYN that had no answer is then repeated to the right target. An open connection is reset by that target, and so redials.
    /// - Parameter nodes: the addresses that enter the tunnel without the map.
    func isStale(_ connection: Conntrack.Connection, nodes: [IPAddress]) -> Bool {
        guard let target = self.targets[connection.dialled], target != connection.target else { return false }
        let isOutside: Bool = connection.target == connection.dialled && !nodes.contains { $0 == connection.dialled.address }
        return !connection.isAnswered || isOutside || self.pinned.contains(connection.dialled)
    }
}

extension NodeAssignment {
    /// The address of no machine, whose packets a worker's daemon returns to its device with the two addresses exchanged.
    ///
    /// It is the target while packets reach no apiserver. A connection to it arrives at the daemon's own listener, and does so by
    /// the device, which every firewall of a worker admits.
    package var mirror: NodeAddress? {
        (self.ranges.first { $0.contains(self.address) && $0.length < 32 } ?? self.ranges.first)?.network.node
    }
}
