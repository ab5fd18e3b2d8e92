import Addresses
import Testing
import TunnelWire

@Suite struct TCPSegmentTests {
    @Test(arguments: [("198.19.0.1", "10.0.0.11"), ("fd00::1", "fd00::11")], [TCPSegment.Kind.opening, .ordinary])
    func aResetIsWhatItsReceiverAccepts(addresses: (String, String), kind: TCPSegment.Kind) throws {
        let caller = TCPSegment.End(PacketAddress(try #require(IPAddress(addresses.0))), port: 40_000)
        let listener = TCPSegment.End(PacketAddress(try #require(IPAddress(addresses.1))), port: 6_443)
        let packet = try #require(TCPSegment(kind, from: caller, to: listener, sequence: .max, acknowledgement: 7).reset)
        #expect(TCPSegment(packet) == TCPSegment(.reset, from: listener, to: caller, sequence: kind == .opening ? 0 : 7))

        let mirrored = try #require(packet.mirrored)
        #expect(mirrored.source == caller.address && mirrored.destination == listener.address)
        for packet in [packet, mirrored] {
            let sum: UInt16? = packet.withParts { _, bytes in
                IPHeader(bytes).map { header in
                    var sum = header.pseudoHeader
                    sum.add(UnsafeRawBufferPointer(rebasing: bytes[header.headerLength...]))
                    return sum.complete
                }
            }
            #expect(sum == 0)
        }
    }
}
