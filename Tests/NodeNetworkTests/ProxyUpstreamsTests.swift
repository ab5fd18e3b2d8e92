import Addresses
import Testing

@testable import Netlink
@testable import NodeNetwork

@Suite struct ProxyUpstreamsTests {
    static let proxy = SocketEntry.End(address: .loopback, port: 3_128)
    static let upstream = SocketEntry.End(address: ip("10.0.5.8"), port: 8_080)
    static let nas = SocketEntry.End(address: ip("10.0.0.50"), port: 2_049)
    static let server = SocketEntry.End(address: ip("203.0.113.11"), port: 443)
    static let daemonUser: UInt32 = 5

    /// The proxy's, unless another user is given.
    static func dial(
        _ remote: SocketEntry.End, from source: String = "198.19.0.1", port: Int, state: SocketEntry.State = .connecting,
        user: UInt32 = 7
    ) -> SocketEntry {
        SocketEntry(state: state, local: .init(address: ip(source), port: port), remote: remote, user: user, cgroup: 1)
    }

    /// Both ends of a connection to the proxy.
    static func request(port: Int = 40_000, user: UInt32 = daemonUser) -> [SocketEntry] {
        [
            dial(proxy, from: "127.0.0.1", port: port, state: .established, user: user),
            dial(.init(address: .loopback, port: port), from: "127.0.0.1", port: proxy.port, state: .established),
        ]
    }

    static let deadlock = request() + [dial(upstream, port: 1), dial(nas, port: 2, user: 0)]

    /// What is exempt after the last look.
    static func exempt(after looks: [[SocketEntry]], thenLinked linked: [SocketEntry]? = nil) -> Set<SocketEntry.End> {
        var upstreams = ProxyUpstreams(user: daemonUser)
        for sockets in looks {
            upstreams.update(sockets: sockets, proxy: [proxy], nodeAddresses: [ip("198.19.0.1")], hasLink: false)
        }
        if let linked { upstreams.update(sockets: linked, proxy: [proxy], nodeAddresses: [ip("198.19.0.1")], hasLink: true) }
        return upstreams.endpoints
    }

    @Test func theUpstreamIsExemptOnceARequestHasWaitedForIt() {
        #expect(Self.exempt(after: [Self.deadlock]) == [])
        #expect(Self.exempt(after: [Self.deadlock, Self.deadlock, []]) == [Self.upstream])
    }

    @Test func itStaysExemptOnlyWhileALinkUsesIt() {
        let looks = [Self.deadlock, Self.deadlock]
        let outside = Self.dial(Self.upstream, from: "192.168.1.10", port: 3, state: .established)
        #expect(Self.exempt(after: looks, thenLinked: [outside]) == [Self.upstream])
        #expect(Self.exempt(after: looks, thenLinked: [Self.dial(Self.upstream, port: 3, state: .established)]) == [])
    }

    @Test func aSilentServerExemptsNothing() {
        let sockets = Self.request() + [Self.dial(Self.server, from: "192.168.1.10", port: 1), Self.dial(Self.nas, port: 2)]
        #expect(Self.exempt(after: [sockets, sockets]) == [])
    }

    @Test func anotherProgramsRequestExemptsNothing() {
        let sockets = Self.request(user: 0) + [Self.dial(Self.nas, port: 1)]
        #expect(Self.exempt(after: [sockets, sockets]) == [])
    }

    @Test func connectionsThatComeAndGoDoNotHideTheUpstream() {
        let looks = (10...11).map { Self.deadlock + [Self.dial(Self.nas, port: $0)] }
        #expect(Self.exempt(after: looks) == [Self.upstream])
    }

    @Test func aBusyProxyShowsItsUpstreamWithTheThirdRequest() {
        let rounds = (1...3).map { round in
            Self.request(port: 40_000 + round) + [
                Self.dial(Self.upstream, port: round),
                Self.dial(Self.server, from: "192.168.1.10", port: 10 + round, state: .established),
                Self.dial(.init(address: Self.nas.address, port: round), port: 20 + round),
            ]
        }
        let looks = rounds.flatMap { [$0, $0, $0] }
        #expect(Self.exempt(after: Array(looks.prefix(7))) == [])
        #expect(Self.exempt(after: looks) == [Self.upstream])
    }

    @Test func ofTwoDestinationsTheNextRequestTellsWhich() {
        let other = [Self.dial(Self.nas, port: 9)]
        let first = Self.deadlock + other
        let next = Self.request(port: 40_001) + [Self.dial(Self.upstream, port: 3)] + other
        #expect(Self.exempt(after: [first, first]) == [])
        #expect(Self.exempt(after: [first, first, next, next]) == [Self.upstream])
    }
}
