import NIOCore
import Support
import TunnelPackets
import TunnelSession
import TunnelWire

/// From one worker's switch through two sessions to another's.
extension Workload {
    static let packets: [Workload] = [
        Self.packets("PACKET of 1400 B, batched", isBatched: true), Self.packets("PACKET of 1400 B, queued", isBatched: false),
    ]

    private static func packets(_ name: String, isBatched: Bool) -> Workload {
        Workload(name: name, unit: "packet", units: 32) {
            var payload = ByteBuffer(repeating: 0, count: 1_410)
            payload.setInteger(UInt32(0x4500_0578), at: OffloadHeader.length)
            let batch: [Packet] = repeatElement(payload, count: 32).compactMap(Packet.init)
            let loop = PacketLoop(isBatched: isBatched)
            let worker = WorkerSwitch(device: loop)
            worker.address = 0
            worker.carriers = [(loop, [])]
            return Steps(
                prepare: { loop.written = 0 },
                run: {
                    worker.send(batch)
                    worker.receive(loop.pair.acceptor.packets)
                    loop.pair.acceptor.packets.removeAll(keepingCapacity: true)
                    precondition(loop.written == 32)
                })
        }
    }
}

private final class PacketLoop: PacketLink, PacketSink {
    let pair = Pair()
    let isEnded: Bool = false
    let takesIPv6: Bool = true
    let isPeerRestarting: Bool = false
    var written: Int = 0
    private let isBatched: Bool

    init(isBatched: Bool) { self.isBatched = isBatched }

    func path(for packet: Packet, isDirect: Bool, now: Instant) -> PacketPath {
        PacketPath(.ready, isDirect: isDirect, isDraining: false, id: 0, for: packet)
    }

    func send(_ packets: ArraySlice<Packet>, isLast: Bool) {
        let end: End = self.pair.dialer
        for packet in packets where !self.isBatched || !end.session.batchPacket(packet, now: .start, pool: end.pool) {
            end.session.sendPacket(packet, now: .start, pool: end.pool)
        }
        end.pump(self.pair.acceptor.take)
    }

    func write(_ packets: ArraySlice<Packet>) { self.written += packets.count }
}
