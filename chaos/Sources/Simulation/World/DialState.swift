/// When a machine next dials a peer.
struct DialState: Sendable {
    var nextAt: Int64?
    var backoff: Int64 = Self.shortest
    /// A link is being made, in either direction.
    var settingUpUntil: Int64 = 0

    static let shortest: Int64 = 100_000_000
    static let longest: Int64 = 1_000_000_000
}
