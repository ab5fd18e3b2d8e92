import Support

/// Why a packet of the node network was dropped. Each raw value is a metric label value.
package enum PacketDrop: String, Sendable, CaseIterable {
    /// It came faster than the link could take it.
    case queueFull = "queue_full"
    /// It waited too long for the link.
    case stale
    /// It exceeded the client's bandwidth limit.
    case rateLimit = "rate_limit"
    case malformed
    /// Its source or destination is not allowed.
    case forbidden
    /// Its destination is unknown or offline.
    case noRoute = "no_route"
    /// The TUN device did not take it.
    case device
}

/// A session's part in the node network.
struct PacketState: Sendable {
    var queue = DatagramQueue()
    /// Since the driver last took them.
    var drops: [PacketDrop: Int] = [:]
    /// When a PING was sent because packets went out and nothing came back.
    var probedAt: Instant?
    /// Whether the last of the datagrams and packets that were sent was a packet.
    var wentLast = false
}
