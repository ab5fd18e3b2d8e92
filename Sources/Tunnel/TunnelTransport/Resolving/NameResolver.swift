import Addresses
import Glibc
import NIOConcurrencyHelpers
import NIOCore
import NIOPosix
import Support
import TunnelSession
import TunnelWire

/// Resolves names with getaddrinfo (RFC 3493) on a thread pool, so that a slow name server never blocks an event loop. The pool
/// size limits concurrent lookups. Concurrent requests for one name share a lookup, and so one thread.
package struct NameResolver: Sendable {
    /// Why a name cannot be resolved. The description includes the name.
    package struct Failure: Error, Equatable, CustomStringConvertible {
        /// Printable, short.
        package let description: String
        /// The name server reported that the name does not exist.
        let isGone: Bool

        init(_ host: String, _ reason: String, isGone: Bool = false) {
            self.isGone = isGone
            let name = PrintableText.clean(host, limit: 120)
            self.description = "\(name) cannot be resolved: \(PrintableText.clean(reason, limit: 60))"
        }
    }

    /// A blocking lookup.
    typealias LookUp = @Sendable (String) -> Result<[SocketAddress], Failure>

    /// The lookups of one pool.
    private final class Lookups: Sendable {
        let pool: NIOThreadPool
        let lookUp: LookUp
        let cache = NIOLockedValueBox(NameCache())
        /// The pending requests for each name.
        let waiting = NIOLockedValueBox<[String: [EventLoopPromise<[SocketAddress]>]]>([:])

        init(_ pool: NIOThreadPool, lookUp: @escaping LookUp) {
            self.pool = pool
            self.lookUp = lookUp
        }

        func addresses(of host: String, on eventLoop: any EventLoop) -> EventLoopFuture<[SocketAddress]> {
            let promise = eventLoop.makePromise(of: [SocketAddress].self)
            let isFirst = self.waiting.withLockedValue { waiting in
                waiting[host, default: []].append(promise)
                return waiting[host]?.count == 1
            }
            if isFirst { self.pool.submit { state in self.answer(host, isActive: state == .active) } }
            return promise.futureResult
        }

        private func answer(_ host: String, isActive: Bool) {
            let began = Instant.now
            let result = isActive ? self.lookUp(host) : .failure(Failure(host, "the process is shutting down"))
            self.cache.withLockedValue { cache in
                switch result {
                case .success(let addresses): cache.resolved(host, to: addresses, began: began, now: .now)
                case .failure(let failure): cache.failed(host, isGone: failure.isGone, now: .now)
                }
            }
            for promise in self.waiting.withLockedValue({ $0.removeValue(forKey: host) }) ?? [] {
                promise.completeWith(result.mapError { $0 as any Error })
            }
        }
    }

    private let lookups: Lookups

    /// For server names. Omits address families for which this machine has no non-loopback address.
    package static let ofServers = NameResolver(pool: startedPool(4), flags: AI_ADDRCONFIG)
    /// For targets, many of which are local. A separate pool, so that repeated lookups of an unresolvable target cannot keep a
    /// client from resolving its servers.
    package static let ofTargets = NameResolver(pool: startedPool(8), flags: 0)

    init(pool: NIOThreadPool, flags: CInt = 0) {
        self.init(pool: pool) { host in Result { () throws(Failure) in try Self.lookUp(host, flags: flags) } }
    }

    init(pool: NIOThreadPool, lookUp: @escaping LookUp) { self.lookups = Lookups(pool, lookUp: lookUp) }

    /// Several threads, because each unanswered lookup blocks one for ten seconds or more.
    private static func startedPool(_ threads: Int) -> NIOThreadPool {
        let pool = NIOThreadPool(numberOfThreads: threads)
        pool.start()
        return pool
    }

    /// All distinct addresses of a host, in the system's order of preference (RFC 6724); never empty. Fails with `Failure`. An IP
    /// address is returned at once.
    /// - Parameter port: set in every address.
    package func resolve(host: String, port: Int, on eventLoop: any EventLoop) -> EventLoopFuture<[SocketAddress]> {
        if let address = try? SocketAddress(ipAddress: host, port: port) { return eventLoop.makeSucceededFuture([address]) }
        return self.lookups.addresses(of: host, on: eventLoop).map { $0.with(port: port) }
    }

    /// Like `resolve`, but falls back to the last good answer while the name server is slow or failing.
    package func addresses(host: String, port: Int, on eventLoop: any EventLoop) -> EventLoopFuture<[SocketAddress]> {
        let cache = self.lookups.cache
        switch cache.withLockedValue({ $0.advice(for: host, now: .now) }) {
        case .lookUp: return self.resolve(host: host, port: port, on: eventLoop)
        case .use(let known): return eventLoop.makeSucceededFuture(known.with(port: port))
        case .useAndRefresh(let known):
            if self.lookups.waiting.withLockedValue({ $0[host] == nil }) { _ = self.lookups.addresses(of: host, on: eventLoop) }
            return eventLoop.makeSucceededFuture(known.with(port: port))
        case .refresh(let fallback):
            // The first result wins: a promise ignores the second.
            let promise = eventLoop.makePromise(of: [SocketAddress].self)
            let timer = eventLoop.scheduleTask(in: .nanoseconds(NameCache.grace.wholeNanoseconds)) {
                cache.withLockedValue { $0.lookupIsSlow(host) }
                promise.succeed(fallback)
            }
            self.lookups.addresses(of: host, on: eventLoop).whenComplete { result in
                timer.cancel()
                promise.completeWith(cache.withLockedValue { $0.addresses(of: host) }.map { .success($0) } ?? result)
            }
            return promise.futureResult.map { $0.with(port: port) }
        }
    }

    /// Returns what `addresses` would fall back to, without a lookup.
    package func knownAddresses(of name: String) -> [IPAddress] {
        let known: [SocketAddress] = self.lookups.cache.withLockedValue { $0.addresses(of: name) } ?? []
        return known.compactMap { $0.ipAddress.flatMap { IPAddress($0) } }
    }

    /// Sets what `addresses` falls back to for a name that has no good answer, as after a boot without a name server.
    package func setLastResort(_ addresses: [String: [IPAddress]]) {
        let converted: [String: [SocketAddress]] = addresses.mapValues {
            $0.compactMap { try? SocketAddress(ipAddress: "\($0)", port: 0) }
        }
        self.lookups.cache.withLockedValue { $0.lastResort = converted }
    }

    /// Resolves names in advance, so that a slow name server does not make the first connection time out.
    package func prefetch(_ hosts: [String], on eventLoop: any EventLoop) {
        for host in Set(hosts) { _ = self.resolve(host: host, port: 0, on: eventLoop) }
    }

    private static func lookUp(_ host: String, flags: CInt) throws(Failure) -> [SocketAddress] {
        guard !host.utf8.contains(0) else { throw Failure(host, "the name contains a NUL byte") }
        var hints = addrinfo()
        hints.ai_family = AF_UNSPEC
        hints.ai_socktype = CInt(SOCK_STREAM.rawValue)
        hints.ai_flags = flags
        var list: UnsafeMutablePointer<addrinfo>?
        // /etc/hosts does not list the absolute form, and name servers need not know it (RFC 6761).
        let code = getaddrinfo(host == "localhost." ? "localhost" : host, nil, &hints, &list)
        guard code == 0, let list else {
            let reason = code == EAI_SYSTEM ? String(cString: strerror(errno)) : String(cString: gai_strerror(code))
            throw Failure(host, "DNS: \(reason)", isGone: ![EAI_AGAIN, EAI_FAIL, EAI_MEMORY, EAI_SYSTEM].contains(code))
        }
        defer { freeaddrinfo(list) }
        var addresses: [SocketAddress] = []
        for entry in sequence(first: list, next: { $0.pointee.ai_next }) {
            guard let address = Self.address(of: entry.pointee), !addresses.contains(address) else { continue }
            addresses.append(address)
        }
        guard !addresses.isEmpty else { throw Failure(host, "it has no IP address") }
        return addresses
    }

    private static func address(of entry: addrinfo) -> SocketAddress? {
        guard let bytes = UnsafeRawPointer(entry.ai_addr) else { return nil }
        switch entry.ai_family {
        case AF_INET: return SocketAddress(bytes.loadUnaligned(as: sockaddr_in.self))
        case AF_INET6: return SocketAddress(bytes.loadUnaligned(as: sockaddr_in6.self))
        default: return nil
        }
    }
}

extension [SocketAddress] {
    fileprivate func with(port: Int) -> [SocketAddress] {
        self.map { address in
            var address = address
            address.port = port
            return address
        }
    }
}

/// Replaces NIO's default resolver, which resolves even IP addresses and does so serially per event loop: one unanswered name
/// would block all other connections.
private struct BootstrapResolver: Resolver, Sendable {
    let addresses: EventLoopFuture<[SocketAddress]>

    func initiateAQuery(host: String, port: Int) -> EventLoopFuture<[SocketAddress]> { self.addresses(of: .inet) }
    func initiateAAAAQuery(host: String, port: Int) -> EventLoopFuture<[SocketAddress]> { self.addresses(of: .inet6) }
    func cancelQueries() {}

    private func addresses(of family: NIOBSDSocket.ProtocolFamily) -> EventLoopFuture<[SocketAddress]> {
        self.addresses.map { $0.filter { $0.protocol == family } }
    }
}

extension ClientBootstrap {
    /// Connects to a name or an IP address.
    func reach(
        host: String, port: Int, on eventLoop: any EventLoop, by resolver: NameResolver = .ofTargets
    ) -> EventLoopFuture<any Channel> {
        if let address = try? SocketAddress(ipAddress: host, port: port) { return self.connect(to: address) }
        let isAnswered = NIOLockedValueBox(false)
        let addresses = resolver.addresses(host: host, port: port, on: eventLoop).always { _ in
            isAnswered.withLockedValue { $0 = true }
        }
        return self.resolver(BootstrapResolver(addresses: addresses)).connect(host: host, port: port).flatMapErrorThrowing {
            error in
            // The timeout covers both the lookup and the connect, and its error would blame the host.
            guard case ChannelError.connectTimeout = error, !isAnswered.withLockedValue({ $0 }) else { throw error }
            throw NameResolver.Failure(host, "DNS did not answer in time")
        }
    }
}
