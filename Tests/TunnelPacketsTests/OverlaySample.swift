import NIOCore
import TunnelWire

/// TCP segments of 1000 bytes inside VXLAN. The inner IP header is at 50, TCP's at 70, and the data at 90.
func overlaySample(dataLength: Int = 2_501, flags: UInt8 = 9) -> [UInt8] {
    let length = UInt32(dataLength)
    var bytes = ByteBuffer(bytes: [flags, 0x21, 50, 0, 0xE8, 3, 70, 0, 16, 0])
    let outer: [UInt32] = [0x4500_005A + length, 0xFFFF_0000, 0x4011_0000, 0xC613_0001, 0xC613_0002, 0xC000_2118]
    for word in outer { bytes.writeInteger(word) }
    bytes.writeInteger((70 + length) << 16)
    bytes.writeRepeatingByte(8, count: 22)
    let inner: [UInt32] = [0x4500_0028 + length, 0x0007_4000, 0x4006_0000, 0x0AF4_0001, 0x0AF4_0002]
    let tcp: [UInt32] = [0x8000_0050, 0xFFFF_FF00, 1, 0x5099_FFFF, 0]
    for word in inner + tcp { bytes.writeInteger(word) }
    bytes.writeBytes((0..<dataLength).map { UInt8($0 % 251) })
    return Array(bytes.readableBytesView)
}
