import NIOCore
import Support
import TunnelWire

/// Why a packet of the node network was dropped. Each raw value is a metric label value.
package enum PacketDrop: String, Sendable, CaseIterable {
    /// Packets arrived faster than the link could take them.
    case queueFull = "queue_full"
    /// The packet waited too long for the link.
    case stale
    /// The packet exceeded the client's bandwidth limit.
    case rateLimit = "rate_limit"
    case malformed
    /// The packet's source or destination is not allowed.
    case forbidden
    /// The packet's destination is unknown or offline.
    case noRoute = "no_route"
    /// The TUN device did not take it.
    case device
    /// The TUN device's queue was full, because the daemon read it too slowly.
    case deviceQueue = "device_queue"
}

/// A session's part in the node network.
struct PacketState: Sendable {
    /// Frames that the link is about to take, in one buffer. They precede those in `queue`.
    struct Batch: Sendable {
        var frames: ByteBuffer
        var count: Int = 0
        let since: Instant

        mutating func append(_ packet: Packet) {
            packet.writeFrame(into: &self.frames)
            self.count += 1
        }
    }

    var batch: Batch?
    var queue = PacketQueue()
    /// The drops since the driver last took them.
    var drops: [PacketDrop: Int] = [:]
    /// When a PING was sent because packets went out and nothing came back.
    var probedAt: Instant?
    /// Whether the last of the datagrams and packets that were sent was a packet.
    var wentLast = false

    var isEmpty: Bool { self.batch == nil && self.queue.isEmpty }
    var footprint: Int { self.queue.footprint + (self.batch?.frames.storageCapacity ?? 0) }
}
