import ClusterAPI
import Support
import TunnelWire

extension ClusterView {
    /// For how long after a restore the lost controllers' addresses are asked, in milliseconds. They may pass to strangers.
    private static let searchTime: UInt64 = 30 * 86_400_000

    /// Where another part of the cluster may run, and is therefore asked for its report. Pure.
    /// - Parameter advertised: where this server says that its peers reach it.
    func suspects(own: Voter, at advertised: [PeerAddress], now: Timestamp) -> Set<PeerAddress> {
        // The peers that follow a refused leader are apart from this server too.
        let linked: [MemberView] = self.refused.isEmpty ? [] : self.members.filter { self.linked.contains($0.name) }
        var addresses: Set<PeerAddress> = Set(linked.flatMap(\.addresses))
        guard let timeline = self.records.timeline, UInt64(clamping: now.milliseconds) < timeline.term &+ Self.searchTime else {
            return addresses
        }
        let left: [FormerController] = self.records.formerControllers.values.filter { $0.fate == .lost || $0.survivor != nil }
        let voters: [MemberView] = self.members.filter { self.leadership?.voters.voter(named: $0.name) != nil }
        addresses.formUnion(Set(left.flatMap(\.addresses) + self.records.origins).subtracting(voters.flatMap(\.addresses)))
        // A copy on another machine advertises the address of the original.
        if !timeline.isAtOwnAddress, self.leadership?.voters.voters == [own] { addresses.formUnion(advertised) }
        return addresses
    }
}
