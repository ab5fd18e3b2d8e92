import Support
import TunnelWire

/// Why a session ended a flow by itself. Each raw value is a metric label value.
package enum FlowEnd: String, Sendable, CaseIterable {
    case idle
    /// The flow was ended to make room for new ones.
    case evicted
}

/// Decides which of a session's flows may begin and which end. UDP has no close, so they end when idle or to make room.
struct FlowTable: Sendable {
    private struct Entry: Sendable {
        let host: Substring
        let isOwn: Bool
        var isUnanswered: Bool
        var idleTimeout: Duration
        var lastUsed: Instant
    }

    /// How many OPENs may be unanswered. Without a limit, a fast direction could fill a slow one with the answers.
    static let window = 512
    private static let sweepInterval = Duration.seconds(1)

    private var entries: [StreamID: Entry] = [:]
    /// This end's flows whose OPEN has no answer yet, by source address and in all.
    private var unanswered: [Substring: Int] = [:]
    private var unansweredCount = 0
    /// When to call `expired` next; nil while there are no flows.
    private(set) var nextSweep: Instant?

    var count: Int { self.entries.count }
    var ids: [StreamID] { self.entries.keys.sorted() }

    /// Whether this end may open a flow for `source`. One address gets half of the window, so that its flood leaves room for
    /// others.
    func mayOpen(source: String) -> Bool {
        self.unansweredCount < Self.window && self.unanswered[Self.host(of: source), default: 0] < Self.window / 2
    }

    /// - Parameter source: `host:port` of the program that sent the first datagram.
    mutating func add(_ id: StreamID, source: String, isOwn: Bool, idleTimeout: Duration, now: Instant) {
        let host = Self.host(of: source)
        self.entries[id] = Entry(host: host, isOwn: isOwn, isUnanswered: isOwn, idleTimeout: idleTimeout, lastUsed: now)
        if isOwn { self.countUnanswered(1, of: host) }
        if self.nextSweep == nil { self.nextSweep = now + Self.sweepInterval }
    }

    mutating func answered(_ id: StreamID) {
        guard let entry = self.entries[id], entry.isUnanswered else { return }
        self.entries[id]?.isUnanswered = false
        self.countUnanswered(-1, of: entry.host)
    }

    private mutating func countUnanswered(_ change: Int, of host: Substring) {
        let count = self.unanswered[host, default: 0] + change
        self.unanswered[host] = count > 0 ? count : nil
        self.unansweredCount += change
    }

    private static func host(of source: String) -> Substring {
        source[..<(source.utf8.lastIndex(of: UInt8(ascii: ":")) ?? source.endIndex)]
    }

    mutating func remove(_ id: StreamID) {
        self.answered(id)
        self.entries[id] = nil
        if self.entries.isEmpty { self = FlowTable() }
    }

    mutating func used(_ id: StreamID, now: Instant) { self.entries[id]?.lastUsed = now }

    mutating func setIdleTimeout(_ timeout: Duration, of id: StreamID) { self.entries[id]?.idleTimeout = timeout }

    /// The flows that have carried nothing for their idle timeout.
    mutating func expired(now: Instant) -> [StreamID] {
        guard let due = self.nextSweep, due <= now else { return [] }
        self.nextSweep = now + Self.sweepInterval
        return self.entries.filter { now - $1.lastUsed >= $1.idleTimeout }.keys.sorted()
    }

    /// The flows that make room for new ones: a sixteenth at a time, which spreads the cost of sorting.
    ///
    /// Victims come from the end that opened more flows, and there from the addresses with the most flows, least recently used
    /// first. A flood of new flows thus displaces its own.
    func victims() -> [StreamID] {
        let isOwn = self.entries.values.count(where: \.isOwn) * 2 > self.count
        let newestFirst = self.entries.filter { $1.isOwn == isOwn }.sorted {
            ($0.value.lastUsed, $0.key) > ($1.value.lastUsed, $1.key)
        }
        var held: [Substring: Int] = [:]
        let ranked = newestFirst.enumerated().map { age, flow in
            held[flow.value.host, default: 0] += 1
            return (rank: held[flow.value.host, default: 0], age: age, id: flow.key)
        }
        return ranked.sorted(by: >).prefix(max(1, self.count / 16)).map(\.id)
    }
}
