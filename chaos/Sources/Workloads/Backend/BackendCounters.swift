import NIOCore
import Synchronization

/// A backend's statistics and open connections.
final class BackendCounters: Sendable {
    enum Listener { case https, pattern }

    /// Per listener; further connections are closed at once.
    private static let maxConnections = 10_000

    private let counts = Mutex(BackendStats())
    private let channels = Mutex<[Listener: [ObjectIdentifier: any Channel]]>([:])

    var stats: BackendStats { self.counts.withLock { $0 } }
    var patternChannels: [any Channel] { self.channels.withLock { Array($0[.pattern, default: [:]].values) } }

    func count(_ change: (inout BackendStats) -> Void) { self.counts.withLock { change(&$0) } }

    /// Tracks a connection until it closes; false if there are too many.
    func accept(_ channel: any Channel, at listener: Listener) -> Bool {
        let id = ObjectIdentifier(channel)
        guard self.channels.withLock({ $0[listener]?.count ?? 0 }) < Self.maxConnections else { return false }
        self.channels.withLock { $0[listener, default: [:]][id] = channel }
        channel.closeFuture.whenComplete { _ in self.channels.withLock { $0[listener]?[id] = nil } }
        self.count { if listener == .https { $0.httpsConnections += 1 } else { $0.patternConnections += 1 } }
        return true
    }
}
