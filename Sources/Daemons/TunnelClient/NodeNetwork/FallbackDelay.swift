import Support

/// Decides when an ordinary Node without a server may send its packets over the LAN, unencrypted. Pure.
struct FallbackDelay {
    /// A link that was reset returns within this time.
    static let resumeTime: Duration = .seconds(2)
    /// A server that has announced a live upgrade gets longer.
    static let upgradeTime: Duration = .seconds(10)

    /// Until then, packets are lost instead.
    private(set) var end: Instant

    /// A new process has not tried its servers yet.
    init(now: Instant) { self.end = now + Self.resumeTime }

    /// Call for each session that carries packets, before and after any change of them.
    /// - Parameter heard: when its server was last heard.
    mutating func note(heard: Instant, isServerRestarting: Bool) {
        self.end = max(self.end, heard + (isServerRestarting ? Self.upgradeTime : Self.resumeTime))
    }
}
