import Dispatch
import NIOConcurrencyHelpers
import NIOCore
import NIOPosix
import Support
import Testing

@testable import TunnelTransport

/// Connecting by host name while the DNS server is slow or failing.
@Suite struct NameCacheTests {
    private let start = Instant(nanoseconds: 0)
    private let known: [SocketAddress]

    init() throws { self.known = [try SocketAddress(ipAddress: "127.0.0.1", port: 1)] }

    @Test func aQuickNameServerIsWaitedForAndASlowOneIsNot() {
        var cache = NameCache()
        #expect(cache.advice(for: "a", now: self.start) == .lookUp)
        cache.resolved("a", to: self.known, began: self.start, now: self.start)
        #expect(cache.advice(for: "a", now: self.start) == .use(self.known))
        let later = self.start + NameCache.freshness
        #expect(cache.advice(for: "a", now: later) == .refresh(fallback: self.known))
        cache.resolved("a", to: self.known, began: self.start, now: later)
        #expect(cache.advice(for: "a", now: later + NameCache.freshness) == .useAndRefresh(self.known))
    }

    @Test func anAnswerOutlivesAnOutageButNotItsRecord() {
        var cache = NameCache()
        cache.resolved("a", to: self.known, began: self.start, now: self.start)
        cache.failed("a", isGone: true, now: self.start + .seconds(1))
        cache.failed("a", isGone: false, now: self.start + .seconds(86_400))
        #expect(cache.addresses(of: "a") == self.known)
        cache.failed("a", isGone: true, now: self.start + .seconds(86_401))
        #expect(cache.addresses(of: "a") == nil)
    }

    @Test func theNumberOfNamesIsBounded() {
        var cache = NameCache()
        for index in 0...NameCache.capacity {
            cache.resolved("n\(index)", to: self.known, began: self.start, now: self.start + .seconds(index))
        }
        #expect(cache.addresses(of: "n0") == nil && cache.addresses(of: "n1") != nil)
    }

    @Test func aSilentNameServerFailsOnlyUnknownNamesAndIsNamed() async throws {
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        let pool = NIOThreadPool(numberOfThreads: 2)
        pool.start()
        let (isSilent, answer, known) = (NIOLockedValueBox(false), DispatchSemaphore(value: 0), self.known)
        let resolver = NameResolver(pool: pool) { _ in
            if isSilent.withLockedValue({ $0 }) { answer.wait() }
            return .success(known)
        }
        let listener = try await ServerBootstrap(group: loop).bind(host: "127.0.0.1", port: 0).get()
        let port = listener.localAddress?.port ?? 0
        func connect(_ host: String, timeout: TimeAmount) async -> String? {
            do {
                let bootstrap = ClientBootstrap(group: loop).connectTimeout(timeout)
                try await bootstrap.reach(host: host, port: port, on: loop, by: resolver).flatMap { $0.close() }.get()
                return nil
            } catch {
                return ConnectFailure(error).reason
            }
        }
        #expect(await connect("old.test", timeout: .seconds(30)) == nil)
        isSilent.withLockedValue { $0 = true }
        try await Task.sleep(for: NameCache.freshness)
        #expect(await connect("old.test", timeout: .seconds(30)) == nil)
        #expect(
            await connect("new.test", timeout: .milliseconds(50)) == "new.test cannot be resolved: DNS did not answer in time")
        isSilent.withLockedValue { $0 = false }
        for _ in 0..<2 { answer.signal() }
        try await listener.close()
        try await pool.shutdownGracefully()
    }
}
