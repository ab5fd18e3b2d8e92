import Glibc
import Logging
import TunnelTransport

/// A set of frozen connections that can be trimmed to a limit.
package protocol LimitedConnections {
    var all: [FrozenConnection] { get }
    mutating func drop(where isLost: (FrozenSocket) -> Bool)
}

extension LimitedConnections {
    /// The file descriptors to hand over.
    package var connections: [CInt] { self.all.compactMap { $0.socket?.descriptor }.filter { $0 >= 0 } }
}

/// Keeps a handoff within the capacity of systemd's file descriptor store.
package enum ConnectionLimit {
    /// Resets the connections beyond `limit`: first those that have no stream yet, then the youngest streams. Both ends of a
    /// relay are reset together.
    ///
    /// - Parameter limit: nil for no limit.
    /// - Returns: the number of connections reset.
    package static func apply(_ limit: Int?, to frozen: inout some LimitedConnections) -> Int {
        guard let limit else { return 0 }
        let all = frozen.all.filter { $0.socket != nil }
        guard all.count > limit else { return 0 }
        let ranked = all.sorted { ($0.id == 0 ? 0 : 1, $0.age) > ($1.id == 0 ? 0 : 1, $1.age) }
        let broken = Set(ranked.dropFirst(limit).compactMap { $0.socket?.pair }).subtracting([0])
        let kept = Set(ranked.prefix(limit).compactMap(\.socket).filter { !broken.contains($0.pair) }.map(\.cookie))
        for socket in all.compactMap(\.socket) where !kept.contains(socket.cookie) {
            ResetOnClose.set(true, socket.descriptor)
            close(socket.descriptor)
        }
        frozen.drop { !kept.contains($0.cookie) }
        return all.count - kept.count
    }

    package static func logResets(lost: Int, kept: Int, _ logger: Logger) {
        guard lost > 0 else { return }
        logger.error(
            "too many connections for the file descriptor store; the excess was reset",
            metadata: .event(.handoffFailed).merging(["kept": "\(kept)", "reset": "\(lost)"]) { $1 })
    }
}
