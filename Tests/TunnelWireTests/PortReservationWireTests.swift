import ClusterAPI
import ClusterCore
import NIOCore
import Testing
import TunnelWire

@Suite struct PortReservationWireTests {
    private let entry = RegistryEntry(
        key: RegistryKey(.reservations, "w1"), version: 1,
        record: .reservations(
            ReservationRecord(
                ports: (1...UInt16(ReservationRecord.limit)).map {
                    PortReservation(
                        port: ListenPort($0, isUDP: $0 > 500), claimedAt: 1, updatedAt: 2, isReleased: $0 > 254,
                        pickedFor: $0 <= 64 ? String(repeating: "abc.", count: 63) + "a" : nil)
                })))

    @Test func theLargestRecordIsReadBack() { #expect(self.entry.sendableSize != nil) }
}
