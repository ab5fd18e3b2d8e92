import NIOCore
import Testing
import TunnelWire

@Suite struct PacketParsingTests {
    private static let (plain, segmented) = ("00 00 0000 0000 0000 0000", "01 01 0000 a805 1400 1000")

    /// Of 80 bytes, from 198.19.0.1 to 192.0.2.1.
    private static func packet(
        _ offloads: String = plain, start: String = "4500 0050", fragment: String = "0000", transport: String = "06",
        ports: String = "0001 0002"
    ) -> Packet? {
        let header = hex("\(offloads) \(start) 0000 \(fragment) 40 \(transport) 0000 c6130001 c0000201 \(ports)")
        return Packet(ByteBuffer(bytes: header + [UInt8](repeating: 0, count: 90 - header.count)))
    }

    @Test func itsFrameIsUnsequenced() throws {
        let packet = try #require(Self.packet(Self.segmented))
        #expect((packet.source, packet.destination) == (.ipv4(0xC613_0001), .ipv4(0xC000_0201)))
        #expect(Array(packet.frame().readableBytesView) == rawFrame(0xF0, Array(packet.payload.readableBytesView)))
        #expect(FrameType.packet.header.isOptional && !FrameType.packet.header.isSequenced)
    }

    /// Another version, options such as source routes, and lengths that are not the payload's.
    @Test(arguments: ["5500 0050", "4600 0050", "4500 004f", "4500 0051"])
    func otherHeadersAreRefused(start: String) { #expect(Self.packet(start: start) == nil) }

    @Test(arguments: [
        ("01 00 0000 0000 1400 0600", "11", true), ("01 00 0000 0000 3200 1000", "11", true),
        ("01 00 0000 0000 2800 1000", "04", true),
        // The checksum would be written over the source, over the destination port, and beyond the end.
        ("01 00 0000 0000 0000 0c00", "11", false), ("01 00 0000 0000 1400 0200", "06", false),
        ("01 00 0000 0000 4000 1000", "11", false),
        // Segments of one byte, segments without a checksum, and UDP segments.
        ("01 01 0000 0100 1400 1000", "06", false), ("00 01 0000 a805 0000 0000", "06", false),
        ("01 05 0000 a805 1400 0600", "11", false),
    ])
    func offloads(header: String, transport: String, isAccepted: Bool) {
        #expect((Self.packet(header, transport: transport) != nil) == isAccepted)
    }

    /// FLOW_MOVE names it, so another version has to compute the same.
    @Test func theFlowsNumberIsFixed() { #expect(Self.packet()?.flow == 0x27B7_61BD) }

    @Test func theInnerHeaderTellsIPIPsFlowsApart() throws {
        func flow(id: String = "0000", pod: String = "02", port: String = "0050") throws -> UInt32 {
            let inner = "4500 003c \(id) 0000 4006 0000 0af40001 0af400\(pod) 8000 \(port)"
            return try #require(Self.packet(transport: "04", ports: inner)).flow
        }
        #expect(try flow() == flow(id: "0001"))
        #expect(try flow() != flow(pod: "03"))
        #expect(try flow() != flow(port: "0051"))
    }

    @Test func portsTellFlowsApartExceptInFragments() throws {
        let flow = try #require(Self.packet()).flow
        #expect(try #require(Self.packet(ports: "0001 0003")).flow != flow)
        #expect(Self.packet(Self.segmented)?.flow == flow)
        let first = try #require(Self.packet(fragment: "2000")).flow
        #expect(Self.packet(fragment: "00b9", ports: "ffff ffff")?.flow == first)
        #expect(Self.packet(Self.segmented, fragment: "2000") == nil)
    }
}
