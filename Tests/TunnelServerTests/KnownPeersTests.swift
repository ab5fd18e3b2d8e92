import ClusterAPI
import ServerFiles
import Settings
import Testing
import TunnelWire

@testable import TunnelServer

@Suite struct KnownPeersTests {
    private func member(_ name: String, port: UInt16) -> MemberView {
        MemberView(
            name: name, state: .alive, incarnation: Incarnation(generation: 1), addresses: [PeerAddress(host: name, port: port)],
            id: WireID(high: 1, low: 1))
    }

    @Test func clientsKeepAMembersAdvertisedAddressUntilItsRecordHasArrived() {
        var known = KnownPeers()
        let front = PeerAddress(host: "front", port: 443)
        known.update(members: [member("c2", port: 1)], advertised: ["c2": [front]], voters: ["c2"])
        let settings = ServerSettings(name: "c1", tokens: [], stateDirectory: "", admin: AdminSettings(socket: ""))
        let announced = settings.announcedServers([member("c2", port: 1)], voters: ["c2"], known: known)
        #expect(announced.last?.addresses == [front])
    }

    @Test func aVoterIsKeptUntilItIsRemoved() {
        var known = KnownPeers()
        let front = PeerAddress(host: "front", port: 443)
        known.update(members: [member("c2", port: 1), member("c3", port: 1)], advertised: ["c2": [front]], voters: ["c2", "c3"])
        known.update(members: [], advertised: [:], voters: nil)
        known.update(members: [member("c2", port: 2)], advertised: [:], voters: ["c2", "c3"])
        #expect(known.peerAddresses == [PeerAddress(host: "c2", port: 2), PeerAddress(host: "c3", port: 1)])
        #expect(
            known.clientAddresses(of: "c2") == [front] && known.clientAddresses(of: "c3") == [PeerAddress(host: "c3", port: 1)])
        let (old, other) = (PeerAddress(host: "c2", port: 1), PeerAddress(host: "c9", port: 1))
        #expect(known.dialled(configured: [old, other]) == [other] + known.peerAddresses)
        known.update(members: [], advertised: [:], voters: ["c2"])
        #expect(known.clientAddresses(of: "c3") == [] && known.peerAddresses.count == 1)
    }
}
