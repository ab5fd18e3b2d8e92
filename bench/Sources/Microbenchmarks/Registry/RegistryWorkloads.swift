import ClusterCore
import Support
import TunnelWire

/// Registry replication between servers.
extension Workload {
    static let registry = [
        Self.digest, Self.merge(entries: 1_000), Self.merge(entries: 100_000), Self.change(among: 10_000),
    ]

    /// The cost of an idle second for the server that receives a digest: twenty servers and no changes.
    private static var digest: Workload {
        Workload(name: "answer a digest of 20 servers", unit: "digest", units: 16) {
            var asking = Registry(own: "asking", generation: 1, now: .start)
            var asked = Registry(own: "asked", generation: 1, now: .start)
            for number in 0..<18 {
                let owner = PublishedEntries(owner: "server-\(number)", count: 10)
                asking.take(owner.deltas, from: owner.name)
                asked.take(owner.deltas, from: owner.name)
            }
            let question = asking.joined("asked", now: .start).messages
            return Steps(prepare: {}, run: { for _ in 0..<16 { asked.take(question, from: "asking") } })
        }
    }

    /// A new server learns all the clients of another.
    private static func merge(entries: Int) -> Workload {
        Workload(name: "merge \(entries) registry entries", unit: "entry", units: entries) {
            let owner = PublishedEntries(owner: "owner", count: entries)
            var newcomer = Registry(own: "newcomer", generation: 1, now: .start)
            return Steps(
                prepare: { newcomer = Registry(own: "newcomer", generation: 1, now: .start) },
                run: {
                    newcomer.take(owner.deltas, from: owner.name)
                    precondition(newcomer.entryCount == entries)
                })
        }
    }

    /// A client registers again with its server, and another server learns of it.
    private static func change(among entries: Int) -> Workload {
        Workload(name: "change one of \(entries) registry entries", unit: "change", units: 16) {
            var owner = PublishedEntries(owner: "owner", count: entries)
            var peer = Registry(own: "peer", generation: 1, now: .start)
            peer.take(owner.deltas, from: owner.name)
            var changes = 0
            return Steps(
                prepare: {},
                run: {
                    for _ in 0..<16 {
                        changes += 1
                        peer.take(owner.change(changes % entries, to: changes, peer: peer.own), from: owner.name)
                    }
                    precondition(peer.versions()[owner.name]?.version == UInt64(entries + changes))
                })
        }
    }
}
