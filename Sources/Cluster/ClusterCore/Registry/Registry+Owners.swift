import ClusterAPI
import Support
import TunnelWire

/// Hiding and showing owners, and reading the visible entries.
extension Registry {
    /// An owner is dead or has left: its entries are gone for readers. They are kept for `forgetAfter`.
    package mutating func ownerHidden(_ owner: ServerName, now: Instant) -> [RegistryAction] {
        guard owner != self.own, self.hidden[owner] == nil else { return [] }
        self.hidden[owner] = now
        guard let entries = self.others[owner] else { return [] }
        return entries.sortedKeys().map { .changed(owner: owner, $0, nil) }
    }

    /// An owner is alive. If it was hidden, its remaining entries become visible again. If it was forgotten or has since started
    /// a new generation, its old entries are obsolete and it is asked at once. An owner that was not hidden keeps its entries
    /// until its new generation has published, because it may have kept its clients.
    /// - Parameter generation: its generation according to the membership.
    package mutating func ownerShown(_ owner: ServerName, generation: UInt64 = 0, now: Instant) -> [RegistryAction] {
        self.heardOf(min(generation, RegistryLimits.number), of: owner)
        guard self.hidden.removeValue(forKey: owner) != nil else { return [] }
        let gone = self.forgotten.removeValue(forKey: owner)
        if let newer = self.newerGenerations[owner], self.others[owner] != nil || gone != nil {
            self.others[owner] = OwnerEntries(generation: newer)
            self.newerGenerations[owner] = nil
            return [self.ask(owner, wantsDigest: true, forOwn: true, now: now)]
        }
        if let gone {
            self.others[owner] = OwnerEntries(afterForgetting: gone.known)
            return [self.ask(owner, wantsDigest: true, forOwn: true, now: now)]
        }
        guard let entries = self.others[owner] else { return [] }
        return entries.sortedKeys().map { .changed(owner: owner, $0, entries.record($0)) }
    }

    private mutating func heardOf(_ generation: UInt64, of owner: ServerName) {
        let known = self.others[owner]?.generation ?? self.forgotten[owner]?.known.generation ?? 0
        guard owner != self.own, generation > max(known, self.newerGenerations[owner] ?? 0) else { return }
        self.newerGenerations[owner] = generation
    }

    /// Whether this generation of an owner is known to be superseded.
    func isSuperseded(_ generation: UInt64, of owner: ServerName) -> Bool {
        self.newerGenerations[owner].map { generation < $0 } ?? false
    }

    /// Drops the entries of owners that have been gone for too long. Their last version is kept, so that a peer that still has
    /// the entries does not bring them back.
    mutating func forget(now: Instant) {
        for (owner, since) in self.hidden where now - since >= self.configuration.forgetAfter {
            let newer = self.newerGenerations.removeValue(forKey: owner)
            guard let entries = self.others.removeValue(forKey: owner) else { continue }
            var known = entries.knownVersion
            if let newer, newer > known.generation { known = RegistryVersion(generation: newer - 1, version: 0) }
            self.forgotten[owner] = Forgotten(known: known, since: now)
        }
    }

    // MARK: - Reading

    /// An entry of an owner; nil: there is none, or its owner is gone.
    package func record(_ owner: ServerName, _ key: RegistryKey) -> RegistryRecord? {
        self.hidden[owner] == nil ? self.entries(of: owner)?.record(key) : nil
    }

    /// The owners of an entry under this key, including this server, sorted. One look-up per owner, whatever the number of
    /// entries.
    package func owners(of key: RegistryKey) -> [(owner: ServerName, record: RegistryRecord)] {
        var found: [(owner: ServerName, record: RegistryRecord)] = []
        if let record = self.mine.record(key) { found.append((self.own, record)) }
        for (owner, entries) in self.others where self.hidden[owner] == nil {
            if let record = entries.record(key) { found.append((owner, record)) }
        }
        return found.sorted { $0.owner < $1.owner }
    }

    /// Every visible entry, this server's included, by owner and key. O(n log n).
    package func forEachVisible(_ body: (ServerName, RegistryKey, RegistryRecord) -> Void) {
        for owner in self.visibleOwners {
            guard let entries = self.entries(of: owner) else { continue }
            for key in entries.sortedKeys() {
                if let record = entries.record(key) { body(owner, key, record) }
            }
        }
    }

    /// How many entries are visible, this server's included.
    package var entryCount: Int { self.visibleOwners.reduce(0) { $0 + (self.entries(of: $1)?.liveCount ?? 0) } }

    /// The known version of each visible owner that has published anything, including this server.
    package func versions() -> [ServerName: RegistryVersion] {
        var versions: [ServerName: RegistryVersion] = [:]
        for owner in self.visibleOwners { versions[owner] = self.entries(of: owner)?.knownVersion }
        return versions.filter { $0.value.version > 0 }
    }

    /// A hash of the visible entries and their versions that is stable across processes. O(n).
    package var fingerprint: UInt64 {
        var sum = UInt64(0)
        for owner in self.visibleOwners {
            guard let entries = self.entries(of: owner) else { continue }
            let start = FNV1a.hash(owner.utf8)
            // A sum, so that the order does not matter.
            for (key, entry) in entries.entries where entry.record != nil {
                let bytes = RegistryEntry(key: key, version: entry.version, record: entry.record).encoded()
                sum &+= FNV1a.hash(bytes, from: start)
            }
        }
        return sum
    }

    func entries(of owner: ServerName) -> OwnerEntries? { owner == self.own ? self.mine : self.others[owner] }

    private var visibleOwners: [ServerName] {
        ([self.own] + self.others.keys.filter { self.hidden[$0] == nil }).sorted()
    }
}
