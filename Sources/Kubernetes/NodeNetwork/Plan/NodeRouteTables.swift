import Netlink
import Settings

/// The node network's routing tables, which follow that of interception. A packet leaves by only one route for its destination, because the kernel
/// keeps a learned path MTU with the route.
struct NodeRouteTables {
    /// Route metrics that distinguish the node network's routes from other programs'.
    static let metric: UInt32 = 17_000
    static let fallbackMetric: UInt32 = 17_001

    /// The table for `node_cidr`, and for the Nodes whose traffic enters the device on every port.
    let allPorts: UInt32

    /// The table for the Nodes whose traffic enters the device only on the admitted ports.
    var admittedPorts: UInt32 { self.allPorts - 1 }
    /// The table with a default route, for a worker that has none of its own.
    var lastResort: UInt32 { self.allPorts + 1 }
    /// A worker that has one uses that table for its own datagrams to `lan_hosts`, and for ClusterIPs.
    var datagrams: UInt32 { self.lastResort }
    /// The table for the other destinations, such as `lan_hosts`, each of which lists its own ports.
    var listedPorts: UInt32 { self.allPorts + 2 }
    /// A controller uses that table for its apiserver's answers by the LAN.
    var answersByLAN: UInt32 { self.admittedPorts }
    /// A controller uses that table for the other controllers' aliases.
    var peerAliases: UInt32 { self.lastResort }
    var all: ClosedRange<UInt32> { self.admittedPorts...self.listedPorts }

    static func isOwn(_ route: Route) -> Bool { route.metric == Self.metric || route.metric == Self.fallbackMetric }
}

extension NodeRouteTables {
    init(_ intercept: InterceptSettings) { self.init(allPorts: UInt32(intercept.routeTable) + 2) }
}
