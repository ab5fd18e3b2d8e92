import NIOCore
import Support
import TunnelSession
import TunnelWire

/// The packets of the node network.
extension SessionDriver {
    /// - Parameter isLast: the caller has no more packets for now, so there is nothing to write them together with.
    package func send(_ packets: ArraySlice<Packet>, isLast: Bool) {
        guard let lane = self.laneIfWanted else {
            self.sendOnLink(packets, isLast: isLast)
            return
        }
        lane.send(packets, from: self, isLast: isLast)
    }

    /// Never on the lane, which would hide how long the others wait.
    package func send(signal: Packet) { self.sendOnLink([signal][...], isLast: true) }

    /// Whether packets wait, here or in the socket.
    package var hasPacketBacklog: Bool { self.session.hasPacketBacklog || self.isLinkBlocked }
    package var isReadyForPackets: Bool { !self.isEnded && self.session.packetFitness(now: self.environment.now) == .ready }
    package var roundTrip: Duration? { self.session.roundTrip }
    package var heartbeatInterval: Duration { self.session.heartbeatInterval }
    /// The two ends of the link's connection.
    package var socketAddresses: (local: SocketAddress, remote: SocketAddress)? { self.link?.socketAddresses }

    /// The session for a lane that the peer has dialled; nil while this one has no link.
    package func acceptLane() -> SessionDriver? { self.link == nil ? nil : self.makeLane().begin(beside: self) }

    private var laneIfWanted: Lane? { self.dialLane == nil ? self.lane : self.makeLane() }

    func makeLane() -> Lane {
        let lane: Lane = self.lane ?? Lane(of: self)
        self.lane = lane
        return lane
    }

    /// Passes on the packets that have been read, and empties the array.
    func deliver(_ packets: inout [Packet]) {
        guard !packets.isEmpty else { return }
        if let lane = self.laneIfWanted { lane.received(packets, on: self.carrier) } else { self.onPackets?(packets) }
        packets.removeAll(keepingCapacity: true)
    }

    func sendOnLink(_ packets: ArraySlice<Packet>, isLast: Bool) {
        guard !self.isEnded else {
            PacketMetrics.shared.dropped(.noRoute, packets.count)
            return
        }
        let now: Instant = self.environment.now
        var isWritable: Bool = self.link?.isWritable ?? false
        for packet in packets { self.add(packet, now: now, isWritable: &isWritable) }
        if isLast, !self.isReadingLink, !self.isPumping { self.pump() } else { self.planPump() }
    }

    private func add(_ packet: Packet, now: Instant, isWritable: inout Bool) {
        let pool: BufferPool = self.environment.pool
        if isWritable {
            if self.session.batchPacket(packet, now: now, pool: pool) { return }
            if !self.isReadingLink { self.pump() }
            isWritable = self.link?.isWritable ?? false
            if isWritable { isWritable = self.session.batchPacket(packet, now: now, pool: pool) }
            if isWritable { return }
        }
        self.session.sendPacket(packet, isMemoryLow: self.environment.budget.isLowForDatagrams, now: now, pool: pool)
    }

    /// Sends a PING if nothing has arrived for a while, as sending a packet does.
    package func probeIfQuiet() {
        self.session.probeIfQuiet(now: self.environment.now)
        self.planPump()
    }

    /// - Parameter isDirect: the other end is the packet's destination.
    package func path(for packet: Packet, isDirect: Bool, now: Instant) -> PacketPath {
        PacketPath(
            self.session.packetFitness(now: now), isDirect: isDirect, isDraining: self.session.isPeerDraining,
            id: Int(bitPattern: ObjectIdentifier(self)), for: packet)
    }
}
