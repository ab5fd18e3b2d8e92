import Support
import TunnelSession
import TunnelWire

/// The packets of the node network.
extension SessionDriver {
    package func send(_ packet: Packet) {
        guard !self.isEnded else { return PacketMetrics.shared.dropped(.noRoute) }
        self.session.sendPacket(packet, isMemoryLow: self.environment.budget.isLowForDatagrams, now: self.environment.now)
        // Small packets are written together.
        self.unpumpedDatagramBytes += packet.payload.readableBytes
        if self.unpumpedDatagramBytes >= Limits.framePayload, !self.isReadingLink { self.pump() }
        self.planPump()
    }

    /// - Parameter isDirect: the other end is the packet's destination.
    package func path(for packet: Packet, isDirect: Bool, now: Instant) -> PacketPath {
        PacketPath(
            self.session.packetFitness(now: now), isDirect: isDirect, isDraining: self.session.isPeerDraining,
            id: Int(bitPattern: ObjectIdentifier(self)), for: packet)
    }
}
