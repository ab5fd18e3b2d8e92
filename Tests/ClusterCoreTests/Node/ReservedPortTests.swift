import ClusterAPI
import Testing
import TunnelWire

@testable import ClusterCore

/// How the leader treats the reservations in the registry.
@Suite struct ReservedPortTests {
    @Test func theLeaderPicksAroundReservedPorts() {
        var group = NodeGroup(["a", "b", "c"], ports: [20_000...20_009])
        group.run(.seconds(3))
        let reserved = [
            PortReservation(port: 20_000, claimedAt: 1, updatedAt: 1),
            PortReservation(port: 20_001, claimedAt: 1, updatedAt: 1, pickedFor: "ssh"),
            PortReservation(port: 20_002, claimedAt: 1, updatedAt: 1, isReleased: true),
        ]
        group.feed(.set(RegistryKey(.reservations, "w1"), .reservations(ReservationRecord(ports: reserved))), to: "a")
        for (id, client) in ["w2", "w3", "w1"].enumerated() {
            let request = PortRequest(client: client, installation: WireID(high: 1, low: 1), exposure: "ssh")
            group.feed(.request(id: UInt64(id), request), to: "b")
            group.run(.seconds(1))
        }
        #expect(group.mappedPorts(at: "c").map { "\($0.port) \($0.client)" } == ["20001 w1", "20002 w2", "20003 w3"])
    }
}
