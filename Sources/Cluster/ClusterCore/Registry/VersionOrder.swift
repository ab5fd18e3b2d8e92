import ClusterAPI

/// The keys of one owner by the version of their entries, lowest first.
///
/// Versions are only appended. The slots of superseded entries stay until they are the majority, and are then dropped together:
/// appending is amortised O(1), and finding a version is O(log n).
struct VersionOrder: Sendable {
    struct Place: Sendable {
        var version: UInt64
        var key: RegistryKey
    }

    private(set) var places: [Place] = []

    /// Whether the places without an entry are worth dropping, given how many have one.
    func isSparse(entries: Int) -> Bool { self.places.count > 2 * entries + 64 }

    mutating func append(_ version: UInt64, _ key: RegistryKey) { self.places.append(Place(version: version, key: key)) }

    mutating func replace(with places: [Place]) { self.places = places }

    /// The index of the first place above `version`.
    func firstIndex(above version: UInt64) -> Int {
        var low = 0
        var high = self.places.count
        while low < high {
            let middle = (low + high) / 2
            if self.places[middle].version <= version { low = middle + 1 } else { high = middle }
        }
        return low
    }
}
