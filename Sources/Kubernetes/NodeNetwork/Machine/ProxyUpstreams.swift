import Addresses
import Netlink

/// Guesses where a proxy on the worker sends the links, such as the company's proxy behind cntlm. Pure.
///
/// Say that the worker dials through cntlm at 127.0.0.1:3128, which goes on to 10.0.0.80:8080. No setting of gotunnel names that
/// address, and `lan_hosts` may contain it. The proxy then waits for the tunnel, and the tunnel for the proxy. The sockets show
/// that: there is no link, this daemon's request stays unanswered, and a connection that the proxy began at the same time waits,
/// from the node address.
///
/// If that connection was for another user of the proxy, the machine's connections to its address and port leave outside the
/// tunnel until a link works without them. So a proxy that dials several destinations must show the pattern several times in a
/// row.
struct ProxyUpstreams: Sendable {
    /// Stands for a socket's process. User and cgroup are as close as ss(8) gets without reading other users' descriptors.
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
    /// The proxy's connections that were last seen to wait for the tunnel.
    private var stalled: Set<SocketEntry.End> = []
    /// For each of their destinations, with how many requests in a row it has been dialled.
    private var attempts: [SocketEntry.End: Int] = [:]

    private static let limit: Int = 16
    private static let attemptsOfABusyProxy: Int = 3

    init(user: UInt32) { self.user = user }

    /// - Parameters:
    ///   - sockets: the machine's TCP connections, also those that are being made.
    ///   - proxy: where it listens.
    mutating func update(sockets: [SocketEntry], proxy: Set<SocketEntry.End>, nodeAddresses: [IPAddress], hasLink: Bool) {
        func isTunnelled(_ socket: SocketEntry) -> Bool { nodeAddresses.contains(socket.local.address) }
        guard !hasLink else {
            let used: Set<SocketEntry.End> = self.endpoints.intersection(
                sockets.filter { $0.state == .established && !isTunnelled($0) }.map(\.remote))
            self = Self(user: self.user)
            self.endpoints = used
            return
        }
        let candidates: [SocketEntry] = self.connectionsForWaitingRequests(among: sockets, proxy: proxy)
        let waiting: [SocketEntry] = candidates.filter { $0.state == .connecting }
        // If the proxy also waits for a connection outside the tunnel, that may be why the request has no answer.
        guard waiting.allSatisfy(isTunnelled) else {
            self.attempts = [:]
            return
        }
        let dialledAgain = Set(waiting.filter { !self.stalled.contains($0.local) }.map(\.remote))
        if !dialledAgain.isEmpty {
            self.attempts = Dictionary(uniqueKeysWithValues: dialledAgain.map { ($0, self.attempts[$0, default: 0] + 1) })
            self.stalled = Set(waiting.map(\.local))
        }
        let needed: Int = Set(candidates.map(\.remote)).count == 1 ? 1 : Self.attemptsOfABusyProxy
        for socket in waiting where self.attempts[socket.remote, default: 0] >= needed && self.endpoints.count < Self.limit {
            self.endpoints.insert(socket.remote)
        }
    }

    /// The proxy's outgoing connections that appeared with a request of this daemon, and have lasted since the last check.
    private mutating func connectionsForWaitingRequests(
        among sockets: [SocketEntry], proxy: Set<SocketEntry.End>
    ) -> [SocketEntry] {
        let own = Set(sockets.filter { $0.user == self.user && proxy.contains($0.remote) }.map(\.local))
        let leaving: [SocketEntry] = sockets.filter { $0.local.address != $0.remote.address && !$0.remote.address.isLoopback }
        var requests: [SocketEntry.End: Set<SocketEntry.End>] = [:]
        var found: [SocketEntry] = []
        for request in sockets where proxy.contains(request.local) && own.contains(request.remote) {
            let ofTheProxy: [SocketEntry] = leaving.filter { Owner(of: $0) == Owner(of: request) }
            let lasting: [SocketEntry] = ofTheProxy.filter { self.requests[request.remote]?.contains($0.local) ?? false }
            let candidates: [SocketEntry] = lasting.isEmpty ? ofTheProxy.filter { !self.seen.contains($0.local) } : lasting
            requests[request.remote] = Set(candidates.map(\.local))
            found += lasting
        }
        self.requests = requests
        self.seen = Set(sockets.map(\.local))
        return found
    }
}
