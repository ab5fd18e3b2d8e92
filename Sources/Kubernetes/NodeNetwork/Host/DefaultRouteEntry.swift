import Addresses

/// Where a route hands its packets on. It has the interfaces' names, because their indexes do not survive a reboot.
struct NextHops: Sendable, Equatable {
    let interfaces: Set<String>
    let gateways: Set<IPAddress>
}
