import Addresses
import Netlink

/// Finds where a proxy on the worker sends the links, such as the company's proxy behind cntlm. Pure.
///
/// No setting names that address, and `lan_hosts` may contain it. The proxy then waits for the tunnel, and the tunnel for the proxy.
/// The sockets show that: there is no link, this daemon's request stays unanswered, and the connections that the proxy began with it
/// wait for one endpoint, from the node address.
/// An exemption sends packets in the clear, so a less certain case waits for the next request.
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
    /// For each request at the last look, the local ends of the sockets that the proxy may have opened for it.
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
        var requests: [SocketEntry.End: Set<SocketEntry.End>] = [:]
        for request in accepted {
            let ofTheProxy: [SocketEntry] = leaving.filter { Owner(of: $0) == Owner(of: request) }
            let lasting: [SocketEntry] = ofTheProxy.filter { self.requests[request.remote]?.contains($0.local) ?? false }
            let candidates: [SocketEntry] = lasting.isEmpty ? ofTheProxy.filter { !self.seen.contains($0.local) } : lasting
            requests[request.remote] = Set(candidates.map(\.local))
            let destinations = Set(lasting.map(\.remote))
            let isStalled: Bool = lasting.allSatisfy { $0.state == .connecting && isTunnelled($0) }
            if isStalled, destinations.count == 1, self.endpoints.count < Self.limit { self.endpoints.formUnion(destinations) }
        }
        self.requests = requests
        self.seen = Set(sockets.map(\.local))
    }
}
