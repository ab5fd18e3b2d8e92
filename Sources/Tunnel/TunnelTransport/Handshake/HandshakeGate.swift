import NIOConcurrencyHelpers
import NIOCore

/// Limits concurrent handshakes, in total and per source address. Excess connections wait unread.
///
/// Idle connections cannot exhaust the slots: a new connection evicts the one that has gone longest without a ClientHello.
///
/// A thread-safe wrapper of `PendingHandshakes`.
package final class HandshakeGate: Sendable {
    /// Not the standard library's Mutex, which Thread Sanitizer does not understand.
    private let pending: NIOLockedValueBox<PendingHandshakes>

    /// - Parameters:
    ///   - reserve: additional slots for the peers' addresses only.
    ///   - evictAfter: a connection that has sent no ClientHello keeps its slot for at least this long.
    package init(
        limit: Int, perSource: Int = 64, waiting: Int = 4_096, reserve: Int = 64, evictAfter: TimeAmount = .milliseconds(500)
    ) {
        self.pending = NIOLockedValueBox(
            PendingHandshakes(limit: limit, perSource: perSource, waiting: waiting, reserve: reserve, evictAfter: evictAfter))
    }

    /// Requests a slot. `proceed` runs at once or when a slot is free; `evict` runs if the slot is taken away before
    /// `receivedClientHello`. Both may run on any thread. Returns nil if the queue is full: reset the connection.
    func enter(
        source: String, proceed: @escaping @Sendable () -> Void, evict: @escaping @Sendable () -> Void
    ) -> HandshakePass? {
        let (outcome, evicted) = self.pending.withLockedValue { pending in
            let outcome = pending.enter(source: source, now: .now(), proceed: proceed, evict: evict)
            return (outcome, pending.evicted.take())
        }
        evicted?()
        switch outcome {
        case .refused: return nil
        case .admitted(let ticket):
            proceed()
            return HandshakePass(gate: self, ticket: ticket)
        case .waiting(let ticket):
            return HandshakePass(gate: self, ticket: ticket)
        }
    }

    /// Changes the total limit. Handshakes in progress are not affected.
    package func setLimit(_ limit: Int) {
        for proceed in self.pending.withLockedValue({ $0.setLimit(limit, now: .now()) }) { proceed() }
    }

    /// Sets the IP addresses that peers dial from. They may use the reserve when the gate is full.
    package func setPeerAddresses(_ addresses: Set<String>) {
        for proceed in self.pending.withLockedValue({ $0.setPeerAddresses(addresses, now: .now()) }) { proceed() }
    }

    fileprivate func leave(_ ticket: UInt64) {
        for proceed in self.pending.withLockedValue({ $0.leave(ticket, now: .now()) }) { proceed() }
    }

    fileprivate func receivedClientHello(_ ticket: UInt64) { self.pending.withLockedValue { $0.receivedClientHello(ticket) } }

    /// Active and waiting handshakes, for metrics.
    package var load: (active: Int, waiting: Int) { self.pending.withLockedValue { ($0.active, $0.queue.count) } }
}

/// A slot in the gate or a position in its queue. Must be released; releasing it again does nothing.
final class HandshakePass: Sendable {
    private let gate: HandshakeGate
    private let ticket: UInt64

    fileprivate init(gate: HandshakeGate, ticket: UInt64) {
        self.gate = gate
        self.ticket = ticket
    }

    func release() { self.gate.leave(self.ticket) }

    /// Protects the slot from eviction until the handshake times out.
    func receivedClientHello() { self.gate.receivedClientHello(self.ticket) }
}

/// The gate's active and waiting handshakes. A waiting connection does not block later ones from other addresses.
struct PendingHandshakes {
    enum Outcome {
        case admitted(UInt64)
        case waiting(UInt64)
        case refused
    }

    private struct Place {
        let source: String
        let since: NIODeadline
        var isSilent = true
        let evict: @Sendable () -> Void
    }

    private var limit: Int
    private let perSource: Int
    private let waiting: Int
    private let reserve: Int
    private let evictAfter: TimeAmount
    /// IP addresses, normalised by ``plain(_:)``.
    private var peerAddresses: Set<String> = []
    /// Tickets that hold a reserve slot.
    private var inReserve: Set<UInt64> = []
    private var nextTicket: UInt64 = 0
    private var inside: [UInt64: Place] = [:]
    private var perSourceCount: [String: Int] = [:]
    private(set) var queue: [Waiting] = []
    /// The `evict` callback of the connection that the last `enter` displaced.
    var evicted: (@Sendable () -> Void)?

    struct Waiting {
        let ticket: UInt64
        let source: String
        let proceed: @Sendable () -> Void
        let evict: @Sendable () -> Void
    }

    var active: Int { self.inside.count }

    init(limit: Int, perSource: Int, waiting: Int, reserve: Int = 0, evictAfter: TimeAmount = .seconds(5)) {
        self.limit = limit
        self.perSource = perSource
        self.waiting = waiting
        self.reserve = reserve
        self.evictAfter = evictAfter
    }

    /// Evicts a silent connection if necessary, so that a new one does not queue behind silent ones, active or waiting.
    mutating func enter(
        source: String, now: NIODeadline = .uptimeNanoseconds(0), proceed: @escaping @Sendable () -> Void,
        evict: @escaping @Sendable () -> Void = {}
    ) -> Outcome {
        self.nextTicket += 1
        let new = Waiting(ticket: self.nextTicket, source: source, proceed: proceed, evict: evict)
        if self.admit(new, now) { return .admitted(new.ticket) }
        if let silent = self.longestSilent(blocking: source, now) {
            self.evicted = self.remove(silent)?.evict
            if self.admit(new, now) { return .admitted(new.ticket) }
        }
        guard self.queue.count < self.waiting else { return .refused }
        self.queue.append(new)
        return .waiting(new.ticket)
    }

    /// The oldest evictable connection without a ClientHello. It must be from `source` if that has reached its own limit.
    private func longestSilent(blocking source: String, _ now: NIODeadline) -> UInt64? {
        let isShareFull = (self.perSourceCount[source] ?? 0) >= self.perSource
        return self.inside.filter { ticket, place in
            place.isSilent && now - place.since >= self.evictAfter && !self.inReserve.contains(ticket)
                && (!isShareFull || place.source == source)
        }.min { ($0.value.since, $0.key) < ($1.value.since, $1.key) }?.key
    }

    /// Protects the slot from eviction.
    mutating func receivedClientHello(_ ticket: UInt64) { self.inside[ticket]?.isSilent = false }

    /// Returns the `proceed` callbacks of the connections admitted as a result.
    mutating func leave(_ ticket: UInt64, now: NIODeadline = .uptimeNanoseconds(0)) -> [@Sendable () -> Void] {
        guard self.remove(ticket) != nil else {
            self.queue.removeAll { $0.ticket == ticket }
            return []
        }
        return self.admitWaiting(now)
    }

    private mutating func remove(_ ticket: UInt64) -> Place? {
        guard let place = self.inside.removeValue(forKey: ticket) else { return nil }
        guard self.inReserve.remove(ticket) == nil else { return place }
        let left = (self.perSourceCount[place.source] ?? 1) - 1
        self.perSourceCount[place.source] = left > 0 ? left : nil
        return place
    }

    /// Returns the `proceed` callbacks of the connections admitted as a result.
    mutating func setLimit(_ limit: Int, now: NIODeadline = .uptimeNanoseconds(0)) -> [@Sendable () -> Void] {
        self.limit = limit
        return self.admitWaiting(now)
    }

    /// Returns the `proceed` callbacks of the connections admitted as a result.
    mutating func setPeerAddresses(
        _ addresses: Set<String>, now: NIODeadline = .uptimeNanoseconds(0)
    ) -> [@Sendable () -> Void] {
        self.peerAddresses = Set(addresses.map(Self.plain))
        return self.admitWaiting(now)
    }

    /// Admits the waiting connections that fit, oldest first.
    private mutating func admitWaiting(_ now: NIODeadline) -> [@Sendable () -> Void] {
        var admitted: [@Sendable () -> Void] = []
        while self.isAnythingFree,
            let index = self.queue.firstIndex(where: { self.hasRoom($0.source) || self.hasReserve($0.source) })
        {
            let next = self.queue.remove(at: index)
            guard self.admit(next, now) else { break }
            admitted.append(next.proceed)
        }
        return admitted
    }

    private var isAnythingFree: Bool {
        self.inside.count - self.inReserve.count < self.limit
            || (!self.peerAddresses.isEmpty && self.inReserve.count < self.reserve)
    }

    private func hasRoom(_ source: String) -> Bool {
        self.inside.count - self.inReserve.count < self.limit && (self.perSourceCount[source] ?? 0) < self.perSource
    }

    private func hasReserve(_ source: String) -> Bool {
        self.inReserve.count < self.reserve && self.peerAddresses.contains(Self.plain(source))
    }

    /// Assigns a slot if one is free for this source.
    private mutating func admit(_ new: Waiting, _ now: NIODeadline) -> Bool {
        if self.hasRoom(new.source) {
            self.perSourceCount[new.source, default: 0] += 1
        } else if self.hasReserve(new.source) {
            self.inReserve.insert(new.ticket)
        } else {
            return false
        }
        self.inside[new.ticket] = Place(source: new.source, since: now, evict: new.evict)
        return true
    }

    /// A dual-stack listener reports an IPv4 address as `::ffff:192.0.2.1`.
    private static func plain(_ address: String) -> String {
        let mapped = "::ffff:"
        return address.hasPrefix(mapped) && address.contains(".") ? String(address.dropFirst(mapped.count)) : address
    }
}
