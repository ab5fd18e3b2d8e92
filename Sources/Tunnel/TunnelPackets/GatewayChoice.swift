import Support

/// Chooses the controller through which a worker reaches the LAN hosts. Sans-IO.
///
/// That controller masquerades, so a change ends every open connection. A worker therefore keeps its gateway through a pause or an
/// upgrade, and does not go back to one that has returned.
package struct GatewayChoice: Sendable {
    /// The same as a session's default timeout for its server.
    static let failoverTimeout: Duration = .seconds(5)

    package private(set) var current: String?
    /// The gateway has not answered for any packet since this time.
    private var silentSince: Instant?

    package init(current: String? = nil) { self.current = current }

    /// Call for each packet while the gateway answers.
    mutating func answered() { self.silentSince = nil }

    /// Call for each packet while it does not, or while there is none.
    /// - Parameter alternative: the best server that does answer.
    mutating func missed(alternative: String?, now: Instant) {
        let first: Instant = self.silentSince ?? now
        self.silentSince = first
        guard let alternative, self.current == nil || now - first >= Self.failoverTimeout else { return }
        self = GatewayChoice(current: alternative)
    }
}
