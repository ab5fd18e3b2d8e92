import Addresses
import Support
import TunnelSession
import TunnelWire

/// Decides with which workers this one keeps a pair: its neighbours, and those with which it has the most traffic. Sans-IO.
struct PairTable {
    enum Duplicate {
        case old
        case new
        /// The other worker closes one.
        case neither
    }

    /// More packets than a probe and its answer, so that a scan causes no introductions.
    static let packetThreshold: Int = 4
    static let idleTimeout: Duration = .seconds(600)
    /// A worker that reaches no server cannot learn of a revocation, so its introductions end after this long.
    static let lifetime: Duration = .seconds(7 * 86_400)
    static let upkeepInterval: Duration = .seconds(60)
    private static let strangerLimit: Int = 1_024

    var own: NodeAddress = 0
    /// The worker that `gotunnelctl ping` asks for.
    var lookup: String?
    var pairs: [NodeAddress: Pair] = [:]
    private(set) var isEnabled: Bool = false
    /// The cluster settings have these preferences.
    private(set) var networks = NetworkPreferences()
    /// Recent packets of the addresses that have no pair.
    private var strangers: [NodeAddress: Int] = [:]

    /// What is worth storing; nil if direct links are off.
    var granted: Introductions? {
        guard self.isEnabled else { return nil }
        let workers: [Introduction] = self.pairs.values.compactMap(\.introduction).filter { $0.key != nil }
        var granted = Introductions(isEnabled: true, workers: workers.sorted { $0.address < $1.address })
        granted.networks = self.networks
        return granted
    }

    func address(of worker: String) -> NodeAddress? { self.pairs.first { $0.value.introduction?.name == worker }?.key }

    mutating func restore(_ stored: Introductions, now: Instant) {
        self.isEnabled = true
        self.networks = stored.networks
        for introduction in stored.workers.prefix(Limits.paths) {
            self.pairs[introduction.address] = Pair(dialsFirst: self.own < introduction.address, stored: introduction, now: now)
        }
    }

    /// Without any answer, everything stays as it is.
    /// - Parameter answers: the latest of each server that has a session.
    mutating func apply(_ answers: [Introductions], now: Instant) {
        guard !answers.isEmpty else { return }
        self.isEnabled = answers.allSatisfy(\.isEnabled)
        // While a change spreads, the servers differ, and an old one says nothing.
        let networks: NetworkPreferences = answers.map(\.networks).first { !$0.isEmpty } ?? NetworkPreferences()
        if networks != self.networks {
            self.networks = networks
            self.retrySoon(now: now)
        }
        let relevant: [Introduction] = answers.filter { $0.isEnabled == self.isEnabled }.flatMap(\.workers)
        for (address, entries) in Dictionary(grouping: relevant, by: \.address) {
            // Any other is the answer to a question that has been withdrawn.
            if entries.contains(where: { $0.isNeighbour || ($0.name != nil && $0.name == self.lookup) }) {
                self.add(address, packets: .max, now: now)
            }
            self.pairs[address]?.merge(entries, now: now)
        }
        if !self.isEnabled { self.pairs = self.pairs.filter { $0.value.key == nil } }
    }

    mutating func retrySoon(now: Instant) { for address in self.pairs.keys { self.pairs[address]?.retrySoon(now: now) } }

    /// Returns whether a pair was added.
    mutating func count(_ traffic: [NodeAddress: Int], now: Instant) -> Bool {
        var hasAdded: Bool = false
        for (address, packets) in traffic {
            if self.pairs[address] != nil {
                self.pairs[address]?.packets += packets
                self.pairs[address]?.lastUsed = now
                continue
            }
            let total: Int = (self.strangers.removeValue(forKey: address) ?? 0) + packets
            if total >= Self.packetThreshold, self.add(address, packets: total, now: now) {
                self.pairs[address]?.packets = total
                hasAdded = true
            } else if self.strangers.count < Self.strangerLimit {
                self.strangers[address] = total
            }
        }
        return hasAdded
    }

    /// - Parameter outage: since a server last confirmed the introductions; nil while one is linked.
    mutating func upkeep(outage: Duration?, now: Instant) {
        self.strangers = self.strangers.compactMapValues { $0 > 1 ? $0 / 2 : nil }
        for address in self.pairs.keys { self.pairs[address]?.packets /= 2 }
        // During an outage, an idle pair could not be introduced again.
        self.pairs = self.pairs.filter { _, pair in
            if let outage { return outage < Self.lifetime }
            return pair.isNeighbour || now - pair.lastUsed < Self.idleTimeout
        }
    }

    /// Which of two links between the same addresses this worker closes. If they were dialled from opposite ends, that of the
    /// lower address stays, and only the higher one acts. Or each worker might close the link that the other keeps.
    func duplicate(old: SessionSide, new: SessionSide, with address: NodeAddress) -> Duplicate {
        let isHigher: Bool = self.own > address
        switch (old, new) {
        case (.dialer, .dialer), (.acceptor, .acceptor): return .old
        case (.dialer, .acceptor): return isHigher ? .old : .neither
        case (.acceptor, .dialer): return isHigher ? .new : .neither
        }
    }

    /// At the limit, it takes the place of a pair that has less than half of its traffic.
    @discardableResult
    private mutating func add(_ address: NodeAddress, packets: Int, now: Instant) -> Bool {
        guard self.pairs[address] == nil, address != self.own else { return false }
        if self.pairs.count >= Limits.paths {
            let replaceable: [NodeAddress: Pair] = self.pairs.filter { !($0.value.isNeighbour && $0.value.isOnline) }
            guard let least = replaceable.min(by: { $0.value.packets < $1.value.packets }), least.value.packets < packets / 2
            else {
                return false
            }
            self.pairs[least.key] = nil
        }
        self.pairs[address] = Pair(dialsFirst: self.own < address, now: now)
        return true
    }
}
