import ClusterAPI
import Support
import TunnelWire

/// What the servers know of each other's clients, services and selves (Scuttlebutt reconciliation: van Renesse, Dumitriu,
/// Gough, Thomas, "Efficient Reconciliation and Flow Control for Anti-Entropy Protocols", 2008).
///
/// Each server owns its entries and is their only writer: a change gets the next version of (owner, generation) and is pushed to
/// all reachable peers at once. Every second a digest with the (generation, version) of each owner goes to one random peer, which
/// answers with the missing entries, and with its own digest if it lacks something itself. Any server forwards any owner's
/// entries. When a link comes up, however, a server asks only for the peer's own entries: a newcomer asks all servers at once,
/// and would otherwise get everything from each.
///
/// ```
/// A                                     B
/// | -- digest, wants one back --------> |
/// | <------- deltas: what A lacks ----- |   ≤ 8 × 56 KiB; when that was not all, A asks again
/// | <------- digest ------------------- |   only if A has what B lacks
/// | -- deltas: what B lacks ----------> |
/// ```
///
/// A part of a delta applies only if it starts at a version that the receiver has, so nothing is ever missing below the version
/// that a server claims. Deleted entries stay as tombstones until their owner collects them; a server that was away for longer
/// resets that owner (`OwnerEntries`).
package struct Registry: Sendable {
    package let own: ServerName
    package let configuration: RegistryConfiguration
    /// The number of own entries that were rejected because no peer would accept them.
    package private(set) var refusals = 0

    var mine: OwnerEntries
    /// The others, without those that were forgotten.
    var others: [ServerName: OwnerEntries] = [:]
    /// The owners that are gone, and since when.
    var hidden: [ServerName: Instant] = [:]
    /// The owners whose entries were dropped, with their last version, so that the entries do not come back.
    var forgotten: [ServerName: Forgotten] = [:]
    /// An owner's generation according to the membership, while only an earlier one is held here. Entries of the earlier one are
    /// neither accepted nor forwarded.
    var newerGenerations: [ServerName: UInt64] = [:]
    /// The peers that were recently sent a digest.
    var asked: [ServerName: Question] = [:]
    /// When a truncated answer was last continued, which means that a transfer is in progress.
    var lastContinued: Instant?
    private var nextExchange: Instant

    struct Question: Sendable {
        var at: Instant
        var forOwn: Bool
    }

    struct Forgotten: Sendable {
        var known: RegistryVersion
        var since: Instant
    }

    /// - Parameter generation: higher than that of every earlier run of this server.
    package init(own: ServerName, generation: UInt64, configuration: RegistryConfiguration = .init(), now: Instant) {
        self.own = own
        self.configuration = configuration
        self.mine = OwnerEntries(generation: min(generation, RegistryLimits.number))
        self.nextExchange = now + configuration.exchangeInterval
    }

    /// When `onTimer` wants to be called.
    package var deadline: Instant? { self.nextExchange }

    /// Sets or removes one of this server's entries. Sends nothing if it is unchanged.
    ///
    /// A record that no peer would accept (longer than `RegistryLimits.entry`, an invalid name, the wrong kind, or beyond the
    /// registry's capacity) removes the entry, so that no server acts on an outdated one; `refusals` counts these.
    /// - Parameter peers: the servers to push the change to; the others learn it from a digest exchange.
    package mutating func set(
        _ key: RegistryKey, _ record: RegistryRecord?, peers: [ServerName], now: Instant
    ) -> [RegistryAction] {
        guard self.mine.record(key) != record else { return [] }
        var entry = RegistryEntry(key: key, version: self.mine.version + 1, record: record)
        let isNew = self.mine.entries[key] == nil
        var size = entry.sendableSize
        if size == nil || (isNew && self.heldCount >= self.configuration.entries) {
            self.refusals += 1
            guard self.mine.record(key) != nil else { return [] }
            entry.record = nil
            size = entry.size
        }
        let base = self.mine.version
        self.mine.publish(entry, size: size ?? 0, now: now)
        let part = RegistryDelta.Part(
            owner: self.own, generation: self.mine.generation, base: base, upTo: entry.version, asOf: entry.version,
            collected: self.mine.collected, entries: [entry])
        return peers.filter { $0 != self.own }.map { .send(.delta(RegistryDelta(parts: [part])), to: $0) }
    }

    /// Collects tombstones, forgets dead owners and sends a digest to one reachable peer, when that is due.
    package mutating func onTimer(
        peers: [ServerName], now: Instant, rng: inout some RandomNumberGenerator
    ) -> [RegistryAction] {
        guard now >= self.nextExchange else { return [] }
        self.nextExchange = now + self.configuration.exchangeInterval
        self.mine.collect(olderThan: self.configuration.tombstoneAge, now: now)
        self.forget(now: now)
        let interval = self.configuration.exchangeInterval
        self.asked = self.asked.filter { now - $0.value.at < interval }
        // A digest would request the entries in transit a second time.
        if let continued = self.lastContinued, now - continued < interval { return [] }
        guard let peer = peers.filter({ $0 != self.own }).sorted().randomElement(using: &rng) else { return [] }
        return [self.ask(peer, wantsDigest: true, forOwn: false, now: now)]
    }

    /// A peer can be reached now: it is asked for its own entries at once, and may ask for those of this server.
    package mutating func joined(_ peer: ServerName, now: Instant) -> [RegistryAction] {
        peer == self.own ? [] : [self.ask(peer, wantsDigest: true, forOwn: true, now: now)]
    }

    /// Republishes this server's entries under a higher generation, after it has lost its disk. Any other generation is ignored.
    package mutating func raise(generation: UInt64, peers: [ServerName], now: Instant) -> [RegistryAction] {
        guard generation > self.mine.generation, generation <= RegistryLimits.number else { return [] }
        return self.republish(generation: generation, above: 0, peers: peers, now: now)
    }

    /// How many entries are held, the hidden ones and the tombstones included.
    var heldCount: Int { self.others.values.reduce(self.mine.entries.count) { $0 + $1.entries.count } }

    mutating func republish(
        generation: UInt64, above floor: UInt64, peers: [ServerName], now: Instant
    ) -> [RegistryAction] {
        self.mine.republish(generation: generation, above: floor, now: now)
        var batch = self.newBatch()
        batch.add(self.own, self.mine, above: 0)
        let messages = batch.finished()
        return peers.filter { $0 != self.own }.flatMap { peer in messages.map { .send(.delta($0), to: peer) } }
    }

    /// A digest to a peer. It answers with what is missing here.
    mutating func ask(_ peer: ServerName, wantsDigest: Bool, forOwn: Bool, now: Instant) -> RegistryAction {
        self.asked[peer] = Question(at: now, forOwn: forOwn)
        return .send(.digest(self.digest(wantsDigest: wantsDigest, asksForOwn: forOwn)), to: peer)
    }

    func newBatch() -> DeltaBatch {
        DeltaBatch(limit: self.configuration.deltaLimit, messages: self.configuration.deltasPerDigest)
    }
}
