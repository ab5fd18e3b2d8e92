import Addresses
import Intercept
import TunnelWire

/// Merges what a client's servers say about the node network. Pure.
enum NodeReports {
    /// A server must not be able to route a whole network, or the default route, into the tunnel.
    private static let shortestPrefix: UInt8 = 8

    /// Nil if no server gives an address.
    /// - Parameter infos: ordered by server.
    static func merge(_ infos: [NodeNetworkInfo], into current: NodeAssignment?) -> NodeAssignment? {
        let offered = infos.compactMap(\.address).filter { IPAddress(ipv4: $0).isRoutable }
        // One server's copy of the records may be behind.
        guard let address = offered.first(where: { $0 == current?.address.ipv4 }) ?? offered.first else { return nil }
        let agreeing = infos.filter { $0.address == address }
        // A server whose apiserver is down knows only the other servers.
        let remembered = agreeing.contains(where: \.isComplete) ? [] : current?.hosts.compactMap(\.ipv4) ?? []
        let hosts = Set(agreeing.flatMap(\.hosts) + remembered).sorted().map(IPAddress.init(ipv4:)).filter(\.isRoutable)
        let ranges = Set(agreeing.flatMap(\.ranges)).filter { (Self.shortestPrefix...32).contains($0.length) }
            .sorted { ($0.network, $0.length) < ($1.network, $1.length) }
            .map { CIDR(around: IPAddress(ipv4: $0.network), length: Int($0.length)) }.filter(\.network.isRoutable)
        return NodeAssignment(address: IPAddress(ipv4: address), ranges: ranges, hosts: hosts)
    }
}
