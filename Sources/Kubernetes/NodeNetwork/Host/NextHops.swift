import Addresses

/// Where a route hands its packets on. It has the interfaces' names, because their indexes do not survive a reboot.
struct NextHops: Sendable, Equatable {
    let interfaces: Set<String>
    let gateways: Set<IPAddress>

    /// A default route also covers the route to its own subnet, which needs no gateway.
    func covers(_ other: NextHops) -> Bool {
        self.interfaces.isSuperset(of: other.interfaces) && self.gateways.isSuperset(of: other.gateways)
    }
}
