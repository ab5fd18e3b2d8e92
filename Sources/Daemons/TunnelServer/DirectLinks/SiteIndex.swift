import TunnelWire

/// Which workers share a site: they have the same subnet behind the same public address. Pure.
struct SiteIndex: Sendable {
    private struct Site: Hashable {
        let outside: [UInt8]
        /// Nil on a LAN without IPv4.
        let subnet: Locator.Local?

        init?(_ locator: Locator?) {
            guard let locator, !locator.locals.isEmpty || !locator.ipv6.isEmpty && locator.observed.count == 16 else {
                return nil
            }
            let ipv4: UInt32? = locator.observed.count == 4 ? locator.observed.reduce(0) { $0 << 8 | UInt32($1) } : nil
            // Without NAT, each worker is seen at its own address. With IPv6, a LAN shares the first 64 bits.
            self.outside = locator.locals.contains { $0.address == ipv4 } ? [] : Array(locator.observed.prefix(8))
            self.subnet = locator.locals.first?.subnet
        }
    }

    private var sites: [String: Site] = [:]
    /// Sorted, so that all servers find the same neighbours.
    private var members: [Site: [String]] = [:]

    /// Returns the workers whose neighbours have changed.
    mutating func set(_ locator: Locator?, of worker: String) -> [String] {
        let new = Site(locator)
        guard new != self.sites[worker] else { return [] }
        let former: [String] = self.neighbours(of: worker)
        if let old = exchange(&self.sites[worker], with: new) {
            self.members[old]?.removeAll { $0 == worker }
            if self.members[old]?.isEmpty == true { self.members[old] = nil }
        }
        if let new {
            let index: Int = self.members[new]?.count { $0 < worker } ?? 0
            self.members[new, default: []].insert(worker, at: index)
        }
        return former + self.neighbours(of: worker) + [worker]
    }

    /// In a large site, the nearest by name in both directions, which makes the relation mutual.
    func neighbours(of worker: String) -> [String] {
        guard let all = self.sites[worker].flatMap({ self.members[$0] }), let index = all.firstIndex(of: worker) else {
            return []
        }
        guard all.count > Introductions.neighbourLimit + 1 else { return all.filter { $0 != worker } }
        let reach: Int = Introductions.neighbourLimit / 2
        let offsets: [Int] = (-reach...reach).filter { $0 != 0 }
        let start: Int = index + all.count
        return offsets.map { (offset: Int) -> String in all[(start + offset) % all.count] }
    }
}
