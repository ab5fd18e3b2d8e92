import ClusterAPI
import ClusterCore
import Support
import TunnelWire

/// A server's registry with many clients, and the messages from which a new server learns them.
struct PublishedEntries {
    let name: ServerName
    /// In the order in which the new server requests them.
    private(set) var deltas: [RegistryMessage] = []
    private var registry: Registry

    init(owner: ServerName, count: Int) {
        self.name = owner
        self.registry = Registry(own: owner, generation: 1, now: .start)
        for number in 0..<count { _ = self.change(number, to: 0, peer: owner) }
        // A new server starts empty, and each request continues where the last answer ended.
        var known: [RegistryDigest.Owner] = []
        repeat {
            let digest = RegistryDigest(owners: known, wantsDigest: false, asksForOwn: true)
            self.deltas += self.registry.received(.digest(digest), from: "newcomer", peers: [], now: .start).messages
            guard case .delta(let delta) = self.deltas.last, let part = delta.parts.last else { break }
            known = delta.hasMore ? [part.end] : []
        } while !known.isEmpty
    }

    /// Gives client `number` a session that began at `since`, in Unix milliseconds. Returns the messages for a peer.
    mutating func change(_ number: Int, to since: Int, peer: ServerName) -> [RegistryMessage] {
        let exposure = ExposureRecord(
            name: "kubelet", port: .fixed(20_000, claimedAt: 1_790_000_000_000), isHealthy: true)
        let record = ClientRecord(
            installation: WireID(high: UInt64(number), low: 1), instance: WireID(high: UInt64(since), low: 2),
            address: "192.168.10.17:43210", since: UInt64(since), exposures: [exposure])
        let key = RegistryKey(.client, "worker-\(number).\(self.name).example")
        return self.registry.set(key, .client(record), peers: [peer], now: .start).messages
    }
}

extension RegistryDelta.Part {
    /// The digest entry for the part's owner once the part has been applied.
    fileprivate var end: RegistryDigest.Owner {
        RegistryDigest.Owner(
            name: self.owner, generation: self.generation, version: self.upTo, asOf: self.asOf, collected: self.collected)
    }
}

extension Registry {
    mutating func take(_ messages: [RegistryMessage], from peer: ServerName) {
        for message in messages { _ = self.received(message, from: peer, peers: [], now: .start) }
    }
}

extension [RegistryAction] {
    /// The messages to send.
    var messages: [RegistryMessage] {
        self.compactMap { action in
            guard case .send(let message, _) = action else { return nil }
            return message
        }
    }
}

extension Instant {
    static let start = Instant(nanoseconds: 0)
}
