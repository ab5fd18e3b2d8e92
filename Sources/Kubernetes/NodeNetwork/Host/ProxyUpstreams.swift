import Addresses
import Netlink

/// Finds where a proxy on the worker sends the links, such as the company's proxy behind cntlm. Pure.
///
/// No setting names that address, and `lan_hosts` may contain it. The proxy then waits for the tunnel, and the tunnel for the proxy.
/// The sockets show that: there is no link, a client's request stays unanswered, and the proxy is connecting from the node address.
struct ProxyUpstreams: Sendable {
    private struct Owner: Hashable {
        let user: UInt32
        let cgroup: UInt64

        init(of socket: SocketEntry) {
            self.user = socket.user
            self.cgroup = socket.cgroup
        }
    }

    /// The machine's own connections to these keep their route.
    private(set) var endpoints: Set<SocketEntry.End> = []
    /// The proxy's clients at the last look.
    private var waiting: Set<SocketEntry.End> = []

    private static let limit: Int = 16

    /// - Parameters:
    ///   - sockets: the machine's TCP connections, also those that are being made.
    ///   - proxy: where it listens.
    mutating func update(sockets: [SocketEntry], proxy: Set<SocketEntry.End>, nodeAddresses: [IPAddress], hasLink: Bool) {
        let accepted: [SocketEntry] = sockets.filter { $0.state == .established && proxy.contains($0.local) }
        guard !hasLink else {
            // What the link does without was another client's request.
            self.endpoints.formIntersection(sockets.filter { $0.state == .established }.map(\.remote))
            self.waiting = []
            return
        }
        let owners = Set(accepted.filter { self.waiting.contains($0.remote) }.map(Owner.init))
        self.waiting = Set(accepted.map(\.remote))
        let stalled: [SocketEntry] = sockets.filter {
            $0.state == .connecting && nodeAddresses.contains($0.local.address) && owners.contains(Owner(of: $0))
        }
        for socket in stalled where self.endpoints.count < Self.limit { self.endpoints.insert(socket.remote) }
    }
}
