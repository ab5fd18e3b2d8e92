import NIOCore
import Testing
import TunnelWire

/// Exposures with `bind` or `protocol: udp`.
@Suite struct ListenerOptionsTests {
    private let register = Register(
        version: 1,
        exposures: [
            ExposureDeclaration(
                name: "a", mappedPort: 0x0835, isHealthy: true, listener: ListenerOptions(isUDP: true, bind: "::")),
            ExposureDeclaration(name: "b", mappedPort: 0x0835, isHealthy: true),
        ])

    @Test func thePortFollowsTheList() throws {
        var payload = self.register.payload()
        let list: [UInt8] = [0, 0, 0, 0, 0, 0, 0, 1, 0, 2, 1, 0x61, 0, 0, 5, 1, 0x62, 0x08, 0x35, 1]
        #expect(Array(payload.readableBytesView) == list + [0x08, 0x35, 17, 2, 0x3a, 0x3a])
        #expect(try Register(reading: &payload) == self.register)
    }

    @Test func anUnknownProtocolIsNotTakenForTCP() {
        var payload = self.register.payload()
        payload.setInteger(UInt8(132), at: 22)
        #expect(throws: WireError.self) { try Register(reading: &payload) }
    }
}
