import Addresses
import Netlink

/// Finds where a proxy on the worker sends the links, such as the company's proxy behind cntlm. Pure.
///
/// No setting names that address, and `lan_hosts` may contain it. The proxy then waits for the tunnel, and the tunnel for the proxy.
/// The sockets show that: there is no link, this daemon's request stays unanswered, and all that the proxy has dialled since is one
/// endpoint, from the node address. An exemption sends packets in the clear, so a less certain case waits for the next request.
struct ProxyUpstreams: Sendable {
    /// This is as close to a process as ss(8) gets without reading other users' descriptors.
    private struct Owner: Equatable {
        let user: UInt32
        let cgroup: UInt64

        init(of socket: SocketEntry) {
            self.user = socket.user
            self.cgroup = socket.cgroup
        }
    }

    /// This daemon's.
    private let user: UInt32
    /// The machine's own connections to these keep their route.
    private(set) var endpoints: Set<SocketEntry.End> = []
    /// The local ends of all sockets at the last look.
    private var seen: Set<SocketEntry.End> = []
    /// For each request at the last look, the sockets that are older.
    private var requests: [SocketEntry.End: Set<SocketEntry.End>] = [:]

    private static let limit: Int = 16

    init(user: UInt32) { self.user = user }

    /// - Parameters:
    ///   - sockets: the machine's TCP connections, also those that are being made.
    ///   - proxy: where it listens.
    mutating func update(sockets: [SocketEntry], proxy: Set<SocketEntry.End>, nodeAddresses: [IPAddress], hasLink: Bool) {
        func isTunnelled(_ socket: SocketEntry) -> Bool { nodeAddresses.contains(socket.local.address) }
        guard !hasLink else {
            self.endpoints.formIntersection(sockets.filter { $0.state == .established && !isTunnelled($0) }.map(\.remote))
            self.seen = []
            self.requests = [:]
            return
        }
        let own = Set(sockets.filter { $0.user == self.user && proxy.contains($0.remote) }.map(\.local))
        let accepted: [SocketEntry] = sockets.filter { proxy.contains($0.local) && own.contains($0.remote) }
        let leaving: [SocketEntry] = sockets.filter { $0.local.address != $0.remote.address && !$0.remote.address.isLoopback }
        for request in accepted where self.endpoints.count < Self.limit {
            guard let older = self.requests[request.remote] else { continue }
            let dialled: [SocketEntry] = leaving.filter { Owner(of: $0) == Owner(of: request) && !older.contains($0.local) }
            let stalled = Set(dialled.filter { $0.state == .connecting && isTunnelled($0) }.map(\.remote))
            if stalled.count == 1, stalled == Set(dialled.map(\.remote)) { self.endpoints.formUnion(stalled) }
        }
        self.requests = Dictionary(accepted.map { ($0.remote, self.requests[$0.remote] ?? self.seen) }) { first, _ in first }
        self.seen = Set(sockets.map(\.local))
    }
}
