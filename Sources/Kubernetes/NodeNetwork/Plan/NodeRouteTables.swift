import Netlink
import Settings

/// The node network's routing tables, which follow that of interception. A destination is in only one of them, because the kernel
/// keeps a learned path MTU with the route.
struct NodeRouteTables {
    /// These metrics tell the node network's routes from other programs'.
    static let metric: UInt32 = 17_000
    static let fallbackMetric: UInt32 = 17_001

    /// It has `node_cidr`, and the Nodes for which every port enters the device.
    let allPorts: UInt32

    /// It has the Nodes for which only the admitted ports do.
    var admittedPorts: UInt32 { self.allPorts - 1 }
    /// It has the default route of a worker that lacks one.
    var lastResort: UInt32 { self.allPorts + 1 }
    /// It has the other destinations, such as `lan_hosts`. Each entry names its own ports.
    var listedPorts: UInt32 { self.allPorts + 2 }
    var all: ClosedRange<UInt32> { self.admittedPorts...self.listedPorts }

    static func isOwn(_ route: Route) -> Bool { route.metric == Self.metric || route.metric == Self.fallbackMetric }
}

extension NodeRouteTables {
    init(_ intercept: InterceptSettings) { self.init(allPorts: UInt32(intercept.routeTable) + 2) }
}
