import Support
import TunnelWire

/// The leader's record of which server may drain. Best effort: after a leader change, two servers may briefly drain at once.
struct DrainTurn: Sendable {
    private(set) var holder: (name: ServerName, until: Instant)?
    /// Until then, a new leader may not yet know of a server that is draining.
    private let begins: Instant

    /// How long a turn is held for a server that has not yet reported that it is draining.
    private static let timeout = Duration.seconds(5)

    init(from begins: Instant) { self.begins = begins }

    /// - Parameter draining: the live servers that report that they are draining.
    mutating func take(_ name: ServerName, draining: [ServerName], now: Instant) -> Bool {
        guard now >= self.begins, draining.allSatisfy({ $0 == name }) else { return false }
        if let holder = self.holder, holder.name != name, holder.until > now { return false }
        self.holder = (name, now + Self.timeout)
        return true
    }
}
