import NIOCore
import Support
import TunnelPackets
import TunnelSession
import TunnelWire

/// A link or a device.
final class Recorder: PacketLink, PacketSink {
    var isEnded = false
    var isPeerRestarting = false
    var fitness = PacketPath.Fitness.ready
    var runs: [[Packet]] = []
    var flushes = 0

    func path(for packet: Packet, isDirect: Bool, now: Instant) -> PacketPath {
        PacketPath(self.fitness, isDirect: isDirect, isDraining: false, id: ObjectIdentifier(self).hashValue, for: packet)
    }

    func send(_ packets: ArraySlice<Packet>, isLast: Bool) {
        self.write(packets)
        if isLast { self.flushes += 1 }
    }

    func write(_ packets: ArraySlice<Packet>) { self.runs.append(Array(packets)) }
}

func packet(from source: NodeAddress = 1, to destination: NodeAddress = 2, length: Int = 20) -> Packet {
    var payload = ByteBuffer(repeating: 0, count: OffloadHeader.length)
    payload.writeMultipleIntegers(0x4500_0000 + UInt32(length), UInt64(0), source.number, destination.number)
    payload.writeRepeatingByte(0, count: length - 20)
    guard let packet = Packet(payload) else { preconditionFailure("no packet has the length \(length)") }
    return packet
}
