/// Why a datagram was dropped. Each raw value is a metric label value.
package enum DatagramDrop: String, Sendable, CaseIterable {
    /// Datagrams arrived faster than the link, or a flow that is still opening, could take them.
    case queueFull = "queue_full"
    /// The datagram waited too long for the link.
    case stale
    /// The datagram exceeded the client's bandwidth limit.
    case rateLimit = "rate_limit"
    case tooLarge = "too_large"
    /// The datagram's flow was refused or had ended.
    case noFlow = "no_flow"
    /// A UDP socket's buffer was full, or its destination unreachable.
    case socket
}

/// What happened to a session's datagrams since the counts were last taken.
package struct DatagramCounts: Equatable, Sendable {
    package var sent = 0
    package var received = 0
    package var dropped: [DatagramDrop: Int] = [:]

    mutating func drop(_ reason: DatagramDrop, _ count: Int = 1) {
        if count > 0 { self.dropped[reason, default: 0] += count }
    }
}
