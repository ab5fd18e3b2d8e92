import Support
import TunnelWire

/// Which workers share a site: they are behind the same public address. In a large one, or without NAT, they need the same subnet
/// too. Pure.
struct SiteIndex: Sendable {
    private struct Site: Hashable {
        let outside: [UInt8]
        /// Nil on a LAN without IPv4, and for all subnets.
        var subnet: Locator.Local?

        init?(_ locator: Locator?) {
            guard let locator else { return nil }
            let isSeenOverIPv6: Bool = !locator.ipv6.isEmpty && locator.observed.count == 16
            guard !locator.locals.isEmpty || isSeenOverIPv6 else { return nil }
            // Without NAT, each worker is seen at its own address. With IPv6, a LAN shares the first 64 bits.
            self.outside = locator.isBehindNAT ? Array(locator.observed.prefix(8)) : []
            self.subnet = locator.locals.first?.subnet
        }

        /// The widest first.
        var withWholeSite: [Site] {
            var whole: Site = self
            whole.subnet = nil
            return self.outside.isEmpty || whole == self ? [self] : [whole, self]
        }
    }

    private var sites: [String: Site] = [:]
    /// Sorted, so that all servers find the same neighbours.
    private var members: [Site: [String]] = [:]

    /// Returns the workers whose neighbours may have changed.
    mutating func set(_ locator: Locator?, of worker: String) -> [String] {
        let new = Site(locator)
        guard new != self.sites[worker] else { return [] }
        let former: [String] = self.concerned(by: worker)
        for old in self.sites[worker]?.withWholeSite ?? [] {
            self.members[old]?.removeAll { $0 == worker }
            self.members.removeIfEmpty(old)
        }
        self.sites[worker] = new
        for site in new?.withWholeSite ?? [] {
            let index: Int = self.members[site]?.count { $0 < worker } ?? 0
            self.members[site, default: []].insert(worker, at: index)
        }
        return former + self.concerned(by: worker) + [worker]
    }

    /// In a large subnet, the nearest by name in both directions, which makes the relation mutual.
    func neighbours(of worker: String) -> [String] {
        let groups: [[String]] = self.groups(of: worker)
        if let small = groups.first(where: { $0.count <= Introductions.neighbourLimit + 1 }) {
            return small.filter { $0 != worker }
        }
        guard let all = groups.last, let index = all.firstIndex(of: worker) else { return [] }
        let reach: Int = Introductions.neighbourLimit / 2
        let offsets: [Int] = (-reach...reach).filter { $0 != 0 }
        let start: Int = index + all.count
        return offsets.map { (offset: Int) -> String in all[(start + offset) % all.count] }
    }

    private func groups(of worker: String) -> [[String]] {
        self.sites[worker]?.withWholeSite.compactMap { self.members[$0] } ?? []
    }

    /// Besides its neighbours, all of a site that only this worker makes a large one.
    private func concerned(by worker: String) -> [String] {
        self.neighbours(of: worker) + self.groups(of: worker).filter { $0.count == Introductions.neighbourLimit + 2 }.joined()
    }
}
