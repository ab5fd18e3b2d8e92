import Addresses

/// Address ranges of both families, with lookups that stay fast among thousands of Nodes.
struct RangeSet: Sendable {
    /// Sorted, and none lies within another.
    private let ranges: [CIDR]

    init(_ ranges: [CIDR]) {
        var outermost: [CIDR] = []
        for range in ranges.sorted(by: CIDR.precedes) {
            if let last = outermost.last, last.contains(range) { continue }
            outermost.append(range)
        }
        self.ranges = outermost
    }

    func contains(_ address: IPAddress) -> Bool { self.overlaps(CIDR(address)) }

    func overlaps(_ range: CIDR) -> Bool { self.firstIndex(overlapping: range) != nil }

    /// The parts of the set that lie within the range.
    func intersection(_ range: CIDR) -> [CIDR] {
        guard let first = self.firstIndex(overlapping: range) else { return [] }
        return self.ranges[first].contains(range) ? [range] : Array(self.ranges[first...].prefix(while: range.contains))
    }

    private func firstIndex(overlapping range: CIDR) -> Int? {
        var candidates: Range<Int> = self.ranges.indices
        while !candidates.isEmpty {
            let middle: Int = (candidates.lowerBound + candidates.upperBound) / 2
            let isBefore: Bool = CIDR.precedes(self.ranges[middle], range)
            candidates = isBefore ? (middle + 1)..<candidates.upperBound : candidates.lowerBound..<middle
        }
        let next: Int = candidates.lowerBound
        return [next - 1, next].first { self.ranges.indices.contains($0) && self.ranges[$0].overlaps(range) }
    }
}

extension CIDR {
    /// A default route has the length 0, or 1 in the two halves with which a VPN overrides it.
    var isDefault: Bool { self.length <= 1 }
}

extension IPAddress {
    /// Whether the internet does not route it.
    var isPrivateOrUniqueLocal: Bool { self.isPrivate || self.isUniqueLocal }
}
