import Addresses

/// Tells one default route from another, such as a VPN's from the uplink's. IPsec's has the uplink's own next hop.
struct DefaultRouteEntry: Sendable, Equatable {
    let table: UInt32
    /// 0, or 1 for a half.
    let length: Int
    /// Names, because the indexes do not survive a reboot.
    let interfaces: Set<String>
    let gateways: Set<IPAddress>
}
