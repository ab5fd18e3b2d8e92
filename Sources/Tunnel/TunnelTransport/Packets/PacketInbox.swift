import NIOCore
import Synchronization
import TunnelWire

/// Takes packets to another event loop, in batches, and drops them if that loop falls behind.
package final class PacketInbox<Note: Sendable>: Sendable {
    private static var limit: Int { 4 << 20 }
    /// What a packet costs besides its bytes.
    private static var overhead: Int { 256 }

    private let mailbox: LoopMailbox
    private let handler: @Sendable (Packet, Note) -> Void
    private let waiting = Mutex<(packets: [(Packet, Note)], bytes: Int)>(([], 0))

    /// - Parameter handler: called on the event loop.
    package init(on eventLoop: any EventLoop, handler: @escaping @Sendable (Packet, Note) -> Void) {
        (self.mailbox, self.handler) = (LoopMailbox.of(eventLoop), handler)
    }

    package func post(_ packet: Packet, _ note: Note) {
        let packet = packet.detached()
        let position: Int? = self.waiting.withLock { waiting in
            guard waiting.bytes < Self.limit else { return nil }
            waiting.bytes += packet.payload.storageCapacity + Self.overhead
            waiting.packets.append((packet, note))
            return waiting.packets.count
        }
        if position == nil { PacketMetrics.shared.dropped(.queueFull) }
        if position == 1 { self.mailbox.post(self.drain) }
    }

    @Sendable private func drain() {
        for (packet, note) in self.waiting.withLock({ exchange(&$0, with: ([], 0)) }).packets { self.handler(packet, note) }
    }
}
