import Addresses

/// Says in a few ranges which addresses are ClusterIPs. Not every cluster tells its Service CIDR. Pure.
enum ServiceRanges {
    /// A cluster may have several Service CIDRs, and what lies between two of them is none of its business.
    private static let hostBits: Int = 16

    /// The narrowest ranges that have all the addresses. Sorted.
    static func covering(_ clusterIPs: [IPAddress]) -> [CIDR] {
        var ranges: [CIDR: CIDR] = [:]
        for address in clusterIPs {
            let block = CIDR(around: address, length: CIDR(address).length - Self.hostBits)
            var range: CIDR = ranges[block] ?? CIDR(address)
            while !range.contains(address) { range = CIDR(around: range.network, length: range.length - 1) }
            ranges[block] = range
        }
        return ranges.values.sorted(by: CIDR.precedes)
    }
}
