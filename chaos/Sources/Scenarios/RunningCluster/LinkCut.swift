import Addresses
import Settings
import TestKit

/// The nftables rules with which one host drops the packets of tunnel links. They match on address and link port, so the
/// host's other traffic is unaffected. Pure.
struct LinkCut: Sendable, Equatable {
    /// The host that installs the rules.
    var host: RunningMember
    /// Packets from `host` to these members are dropped.
    var outgoing: [RunningMember] = []
    /// Packets from these members to `host` are dropped.
    var incoming: [RunningMember] = []

    /// - Parameter isOneWay: only what `victim` sends is dropped.
    /// - Throws: if there is no link to cut, or an address is unknown.
    static func cuts(of victim: RunningMember, from others: [RunningMember], isOneWay: Bool) throws -> [LinkCut] {
        var cuts: [LinkCut] = [LinkCut(host: victim)]
        for other in others {
            if victim.role == .client, other.role == .client {
                throw TestError("there is no link between \(victim.name) and \(other.name)")
            }
            if victim.role == .server, other.role == .client {
                // A server may see a client behind NAT, so the rule goes on the client, which knows the server's address.
                _ = try self.address(of: victim)
                cuts.append(LinkCut(host: other, outgoing: isOneWay ? [] : [victim], incoming: [victim]))
            } else {
                _ = try self.address(of: other)
                cuts[0].outgoing.append(other)
                if !isOneWay { cuts[0].incoming.append(other) }
            }
        }
        return cuts.filter { !$0.outgoing.isEmpty || !$0.incoming.isEmpty }
    }

    private static func address(of member: RunningMember) throws -> IPAddress {
        if let address = member.address { return address }
        throw TestError("\(member.name) cannot be cut off: its address is unknown; add address: to the cluster file")
    }

    /// The rules in a separate table, so that one command removes them.
    func rules(table: String) -> String {
        let out = self.outgoing.flatMap { self.matches($0, isOutgoing: true) }
        let into = self.incoming.flatMap { self.matches($0, isOutgoing: false) }
        let chains = [Self.chain("output", out), Self.chain("input", into)].compactMap { $0 }
        return "table inet \(table) { \(chains.map { "\($0); " }.joined())}"
    }

    private static func chain(_ hook: String, _ matches: [String]) -> String? {
        if matches.isEmpty { return nil }
        let drops = matches.map { "\($0) drop" }.joined(separator: "; ")
        // Ahead of connection tracking and the host's firewall, either of which might accept the packet first.
        return "chain \(hook) { type filter hook \(hook) priority -350; policy accept; \(drops); }"
    }

    /// Matches the links with `far`, whichever side accepted them.
    private func matches(_ far: RunningMember, isOutgoing: Bool) -> [String] {
        guard let address = far.address else { return [] }
        let place = "\(address.isIPv6 ? "ip6" : "ip") \(isOutgoing ? "daddr" : "saddr") \(address)"
        var matches: [String] = []
        if far.role == .server { matches.append("\(place) tcp \(isOutgoing ? "dport" : "sport") \(far.port)") }
        if self.host.role == .server { matches.append("\(place) tcp \(isOutgoing ? "sport" : "dport") \(self.host.port)") }
        return matches
    }
}
