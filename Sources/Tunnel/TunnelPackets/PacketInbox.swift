import NIOCore
import Synchronization
import TunnelTransport
import TunnelWire

/// Takes packets to another event loop, in batches, and drops them if that loop falls behind.
package final class PacketInbox: Sendable {
    package typealias Handler = @Sendable (ArraySlice<Packet>, Delivery, _ isLast: Bool) -> Void

    /// Accompanies packets to the event loop that has their session.
    package enum Delivery: Sendable {
        case worker(String, mayRelay: Bool, mayUseDevice: Bool)
        case server(ServerName, mayUseDevice: Bool)
    }

    /// Two take turns: one is filled while the event loop empties the other.
    private struct Batch {
        /// Copies, each after its length, so that the buffers that they were read into are free again.
        var bytes = ByteBuffer()
        var runs: [(count: Int, delivery: Delivery)] = []
        var packets: [Packet] = []
    }

    /// This many bytes may wait.
    private static let limit: Int = 4 << 20
    /// What a run costs besides its packets.
    private static let overhead: Int = 256
    /// More storage than this is released after a burst.
    private static let largestKept: Int = 1 << 20

    private let mailbox: LoopMailbox
    private let handler: Handler
    private let waiting = Mutex<Batch>(Batch())
    private let draining = Mutex<Batch>(Batch())

    /// - Parameter handler: called on the event loop.
    package init(on eventLoop: any EventLoop, handler: @escaping Handler) {
        self.mailbox = LoopMailbox.of(eventLoop)
        self.handler = handler
    }

    func post(_ run: ArraySlice<Packet>, _ delivery: Delivery) {
        let position: Int? = self.waiting.withLock { batch in
            guard batch.bytes.readableBytes + batch.runs.count * Self.overhead < Self.limit else { return nil }
            for packet in run {
                batch.bytes.writeInteger(UInt32(packet.payload.readableBytes))
                batch.bytes.writeImmutableBuffer(packet.payload)
            }
            batch.runs.append((run.count, delivery))
            return batch.runs.count
        }
        if position == nil { PacketMetrics.shared.dropped(.queueFull, run.count) }
        if position == 1 { self.mailbox.post(self.drain) }
    }

    @Sendable private func drain() {
        self.draining.withLock { batch in
            self.waiting.withLock { swap(&$0, &batch) }
            for (count, delivery) in batch.runs {
                for _ in 0..<count {
                    if let packet = batch.bytes.readLengthPrefixedSlice(as: UInt32.self).flatMap(Packet.init) {
                        batch.packets.append(packet)
                    }
                }
                self.handler(batch.packets[...], delivery, batch.bytes.readableBytes == 0)
                batch.packets.removeAll(keepingCapacity: true)
            }
            batch.runs.removeAll(keepingCapacity: true)
            batch.bytes.clear()
            if batch.bytes.capacity > Self.largestKept { batch = Batch() }
        }
    }
}
