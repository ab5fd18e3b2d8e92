import Support
import TunnelWire

/// Whose turn it is to drain, as the leader sees it. Nothing depends on it for safety: after a change of leaders two servers
/// may drain at once for a moment.
struct DrainTurn: Sendable {
    private(set) var holder: (name: ServerName, until: Instant)?
    /// Before that, a server may drain of which a new leader has not heard yet.
    private let begins: Instant

    /// How long a turn is kept for a server that does not say that it drains.
    private static let patience = Duration.seconds(5)

    /// - Parameter begins: when the first turn may be given.
    init(from begins: Instant) { self.begins = begins }

    /// - Parameter draining: those of the living servers that say that they drain.
    mutating func take(_ name: ServerName, draining: [ServerName], now: Instant) -> Bool {
        guard now >= self.begins, draining.allSatisfy({ $0 == name }) else { return false }
        if let holder = self.holder, holder.name != name, holder.until > now { return false }
        self.holder = (name, now + Self.patience)
        return true
    }
}
