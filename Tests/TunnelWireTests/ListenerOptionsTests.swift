import ClusterAPI
import ClusterCore
import NIOCore
import Testing
import TunnelWire

/// Exposures with `bind` or `protocol: udp`, and what version 0.1.0 sees of them.
@Suite struct ListenerOptionsTests {
    private let register = Register(
        version: 1,
        exposures: [
            ExposureDeclaration(
                name: "a", mappedPort: 0x0835, isHealthy: true, listener: ListenerOptions(isUDP: true, bind: "::")),
            ExposureDeclaration(name: "b", mappedPort: 0x0835, isHealthy: true),
        ])

    @Test func thePortFollowsTheListThatAnOldServerReads() throws {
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

    @Test func anOldPeerIsToldThatTheyAreDown() {
        let port = ExposureRecord.Port.fixed(2_053, claimedAt: 1)
        let plain = ExposureRecord(name: "plain", port: port, isHealthy: true)
        func delta(_ exposures: [ExposureRecord]) -> RegistryDelta {
            let id = WireID(high: 1, low: 1)
            let record = ClientRecord(installation: id, instance: id, address: "", since: 0, exposures: [plain] + exposures)
            let entry = RegistryEntry(key: RegistryKey(.client, "w1"), version: 1, record: .client(record))
            #expect(entry.sendableSize != nil, "it is read back as it was written")
            return RegistryDelta(parts: [
                .init(owner: "a", generation: 1, base: 0, upTo: 1, asOf: 1, collected: 0, entries: [entry])
            ])
        }
        let full = delta([
            ExposureRecord(name: "bound", port: port, isHealthy: true, listener: ListenerOptions(bind: "127.0.0.1")),
            ExposureRecord(name: "udp", port: port, isHealthy: true, listener: ListenerOptions(isUDP: true)),
        ])
        let down = delta([
            ExposureRecord(name: "bound", port: port, isHealthy: false),
            ExposureRecord(name: "udp", port: .none, isHealthy: false),
        ])
        let sent = full.prepared(forPeerKnowingRoutes: false)
        #expect(sent.parts == down.parts && sent.complete(from: "a").parts.isEmpty, "a new server does not keep the substitute")
        #expect(full.prepared(forPeerKnowingRoutes: true).parts == full.parts)
    }
}
