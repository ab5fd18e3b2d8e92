import ClusterAPI
import DequeModule
import Support

/// The entries of one owner, as the owner itself or another server has them.
///
/// Usually *settled* (`asOf` == `version`): every entry up to `version` is here, as the owner had it then. One that the owner
/// changed later may be missing or outdated until the delta with that change arrives.
///
/// During a *reset* (`version` < `asOf`) only the entries up to `version` are confirmed. The earlier ones stay visible until the
/// reset reaches `asOf`, when the unconfirmed ones are dropped. An interrupted reset can therefore be continued from `version`
/// like a delta, by any peer that is settled at `asOf` or later, so that no deleted entry reappears.
struct OwnerEntries: Sendable {
    struct Entry: Sendable {
        var version: UInt64
        /// Nil: a tombstone.
        var record: RegistryRecord?
        /// The encoded size in bytes.
        var size: Int
        /// The reset that confirmed it.
        var reset: UInt32
    }

    struct Tombstone: Sendable {
        var version: UInt64
        var key: RegistryKey
        var since: Instant
    }

    /// A key whose visible record has changed.
    struct Change: Sendable {
        var key: RegistryKey
        var record: RegistryRecord?
    }

    private(set) var generation: UInt64
    private(set) var version: UInt64 = 0
    private(set) var asOf: UInt64 = 0
    private(set) var collected: UInt64 = 0
    private(set) var entries: [RegistryKey: Entry] = [:]
    /// How many entries have a record.
    private(set) var liveCount = 0
    /// An index of the entries; maintained only while settled.
    private(set) var order = VersionOrder()
    /// Oldest first. Superseded ones are dropped before they become the majority.
    private(set) var tombstones: Deque<Tombstone> = []
    private var reset: UInt32 = 0
    /// What the version was when the reset began.
    private var versionBefore: UInt64 = 0

    init(generation: UInt64) { self.generation = generation }

    /// An empty state for a forgotten owner. Only a peer that knows at least `known` can fill it.
    init(afterForgetting known: RegistryVersion) {
        self.generation = known.generation
        self.asOf = known.version
        self.versionBefore = known.version
    }

    /// Nothing is missing below `version`, so the entries may be forwarded.
    var isSettled: Bool { self.version == self.asOf }

    /// For display and checks: it does not decrease during a reset.
    var knownVersion: RegistryVersion {
        RegistryVersion(generation: self.generation, version: max(self.version, self.versionBefore))
    }

    func record(_ key: RegistryKey) -> RegistryRecord? { self.entries[key]?.record }

    /// The keys with a record, sorted.
    func sortedKeys() -> [RegistryKey] { self.entries.compactMap { $1.record == nil ? nil : $0 }.sorted() }

    // MARK: - By the owner

    /// The owner's own change: it gets the next version. O(1) on average.
    mutating func publish(_ entry: RegistryEntry, size: Int, now: Instant) {
        self.put(entry, size: size, now: now)
        self.version = entry.version
        self.asOf = entry.version
        self.tidy()
    }

    /// Renumbers the owner's entries above `floor`, under the same or a higher generation. Its tombstones are collected, so every
    /// peer with an earlier state has to reset.
    mutating func republish(generation: UInt64, above floor: UInt64, now: Instant) {
        let old = self
        self = OwnerEntries(generation: generation)
        self.version = floor
        for place in old.order.places {
            guard let entry = old.entries[place.key], entry.version == place.version, let record = entry.record else { continue }
            self.version += 1
            self.put(RegistryEntry(key: place.key, version: self.version, record: record), size: entry.size, now: now)
        }
        self.asOf = self.version
        self.collected = floor
    }

    /// Collects the owner's tombstones that are older than `age`.
    mutating func collect(olderThan age: Duration, now: Instant) {
        while let first = self.tombstones.first, now - first.since > age { self.dropFirstTombstone(first) }
        self.tidy()
    }

    // MARK: - By the others

    /// Collects as the owner did, if nothing can be missing below `limit`.
    mutating func collect(upTo limit: UInt64) {
        guard self.isSettled, limit <= self.version, limit > self.collected else { return }
        while let first = self.tombstones.first, first.version <= limit { self.dropFirstTombstone(first) }
        self.collected = limit
        self.tidy()
    }

    /// The effect that a part would have.
    enum Use { case nothing, delta, reset }

    func use(of part: RegistryDelta.Part) -> Use {
        // A part from a peer that knows less than this server did may contain entries that have since been deleted.
        guard part.generation == self.generation, part.asOf >= self.asOf else { return .nothing }
        if part.isReset, part.collected > self.asOf || (self.asOf == 0 && part.upTo > 0) { return .reset }
        guard part.collected <= self.asOf, part.base <= self.version, part.upTo > self.version else { return .nothing }
        return .delta
    }

    /// Applies a part of this generation and returns the visible changes; nil if the part does not apply.
    mutating func apply(_ part: RegistryDelta.Part, now: Instant) -> [Change]? {
        switch self.use(of: part) {
        case .nothing: return nil
        case .delta: break
        case .reset: self.beginReset(part)
        }
        var changes: [Change] = []
        for entry in part.entries where entry.version > self.version {
            if let change = self.take(entry, now: now) { changes.append(change) }
        }
        let wasSettled = self.isSettled
        self.version = part.upTo
        if self.asOf <= self.version {
            self.asOf = self.version
            if !wasSettled { changes += self.finishReset(now: now) }
        }
        self.collect(upTo: part.collected)
        self.tidy()
        return changes
    }

    private mutating func beginReset(_ part: RegistryDelta.Part) {
        self.versionBefore = self.knownVersion.version
        self.reset += 1
        self.version = 0
        self.asOf = part.asOf
    }

    private mutating func take(_ entry: RegistryEntry, now: Instant) -> Change? {
        let old = self.entries[entry.key]
        // A correct peer never sends an older entry; ignoring one keeps each key's version monotonic regardless.
        if let old, old.version >= entry.version {
            if old.version == entry.version { self.entries[entry.key]?.reset = self.reset }
            return nil
        }
        self.put(entry, size: entry.size, now: now)
        return old?.record == entry.record ? nil : Change(key: entry.key, record: entry.record)
    }

    /// Drops the entries that the reset did not confirm, and rebuilds the index. O(n log n).
    private mutating func finishReset(now: Instant) -> [Change] {
        var gone: [RegistryKey] = []
        var places: [VersionOrder.Place] = []
        for (key, entry) in self.entries {
            if entry.reset == self.reset {
                places.append(VersionOrder.Place(version: entry.version, key: key))
            } else {
                gone.append(key)
            }
        }
        gone.sort()
        var changes: [Change] = []
        for key in gone {
            guard self.entries.removeValue(forKey: key)?.record != nil else { continue }
            self.liveCount -= 1
            changes.append(Change(key: key, record: nil))
        }
        places.sort { $0.version < $1.version }
        self.order.replace(with: places)
        let tombstones = places.filter { self.entries[$0.key]?.record == nil }
        self.tombstones = Deque(tombstones.map { Tombstone(version: $0.version, key: $0.key, since: now) })
        return changes
    }

    // MARK: - Storage

    private mutating func put(_ entry: RegistryEntry, size: Int, now: Instant) {
        let stored = Entry(version: entry.version, record: entry.record, size: size, reset: self.reset)
        let old = self.entries.updateValue(stored, forKey: entry.key)
        self.liveCount += (entry.record == nil ? 0 : 1) - (old?.record == nil ? 0 : 1)
        self.order.append(entry.version, entry.key)
        if entry.record == nil {
            self.tombstones.append(Tombstone(version: entry.version, key: entry.key, since: now))
        }
    }

    private mutating func dropFirstTombstone(_ first: Tombstone) {
        self.tombstones.removeFirst()
        guard let entry = self.entries[first.key], entry.version == first.version else { return }
        self.entries[first.key] = nil
        self.collected = max(self.collected, first.version)
    }

    private mutating func tidy() {
        guard self.isSettled else { return }
        if self.order.isSparse(entries: self.entries.count) {
            self.order.replace(with: self.order.places.filter { self.entries[$0.key]?.version == $0.version })
        }
        if self.tombstones.count > 2 * (self.entries.count - self.liveCount) + 64 {
            self.tombstones = Deque(self.tombstones.filter { self.entries[$0.key]?.version == $0.version })
        }
    }
}
