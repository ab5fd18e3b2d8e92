import NIOCore
import Support

/// The last good answer for each name, and whether a connection should wait for a new one; sans-IO.
struct NameCache {
    /// What a connection does about its name.
    enum Advice: Equatable {
        /// Use these addresses.
        case use([SocketAddress])
        /// Use these, and look the name up for the connections to come.
        case useAndRefresh([SocketAddress])
        /// Look it up, and use these if that takes longer than `grace`.
        case refresh(fallback: [SocketAddress])
        /// Nothing is known: look it up and wait.
        case lookUp
    }

    private struct Entry {
        var addresses: [SocketAddress]
        var answered: Instant
        /// When the last lookup ended, well or not.
        var asked: Instant
        /// That lookup was slow or failed, so the next is not worth waiting for.
        var isSlow: Bool
    }

    /// How long a connection waits for a new answer when there is an old one. A resolver that is well answers sooner, so a changed
    /// record counts for the very next connection.
    static let grace = Duration.milliseconds(200)
    /// getaddrinfo does not tell a record's time to live.
    static let freshness = Duration.seconds(1)
    /// How long an answer outlives its record. After that the address may be somebody else's.
    static let holdWhenGone = Duration.seconds(30)
    static let capacity = 4_096

    private var entries: [String: Entry] = [:]

    func advice(for name: String, now: Instant) -> Advice {
        guard let entry = self.entries[name] else { return .lookUp }
        if now - entry.asked < Self.freshness { return .use(entry.addresses) }
        return entry.isSlow ? .useAndRefresh(entry.addresses) : .refresh(fallback: entry.addresses)
    }

    /// The last good answer, if it still counts.
    func addresses(of name: String) -> [SocketAddress]? { self.entries[name]?.addresses }

    mutating func resolved(_ name: String, to addresses: [SocketAddress], began: Instant, now: Instant) {
        if self.entries.count >= Self.capacity, self.entries[name] == nil,
            let oldest = self.entries.min(by: { $0.value.asked < $1.value.asked })
        {
            self.entries[oldest.key] = nil
        }
        self.entries[name] = Entry(addresses: addresses, answered: now, asked: now, isSlow: now - began >= Self.grace)
    }

    /// A connection has waited for `grace` in vain.
    mutating func lookupIsSlow(_ name: String) { self.entries[name]?.isSlow = true }

    /// - Parameter isGone: a name server said that there is no such name, as opposed to not answering.
    mutating func failed(_ name: String, isGone: Bool, now: Instant) {
        guard var entry = self.entries[name] else { return }
        entry.asked = now
        entry.isSlow = true
        self.entries[name] = isGone && now - entry.answered >= Self.holdWhenGone ? nil : entry
    }
}
