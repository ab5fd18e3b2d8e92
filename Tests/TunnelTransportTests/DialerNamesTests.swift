import NIOCore
import Testing
import TunnelWire

@testable import TunnelTransport

@Suite struct DialerNamesTests {
    private let party = LocalParty(
        role: .client, name: "worker-1", installation: WireID(high: 0, low: 1), instance: WireID(high: 0, low: 2), software: "")

    @Test(arguments: [
        ("tunnel.example.org", "tunnel.example.org"), ("tunnel.example.org.", "tunnel.example.org"),
        ("10.0.0.1", "p41d4.gotunnel"), ("fe80::1%eth0", "p41d4.gotunnel"),
    ])
    func aClientSendsTheDialledNameAndAHint(host: String, serverName: String) {
        let names = DialerNames(.client, of: self.party, host: host, server: "b")
        #expect(names.serverName == serverName && names.hint == LinkHint(placement: 0x41d4, server: .init(name: "b")))
    }

    @Test func aPeerSendsNoHint() {
        let names = DialerNames(.peerSession(loop: 1), of: self.party, host: "b.example.org", server: "b")
        #expect(names.serverName == "p1.gotunnel" && names.hint == nil)
    }

    @Test(arguments: ["10.0.0.1:17000", "[fd00::1]:1"])
    func theSourceOfAForwardedLinkIsReadBack(text: String) {
        #expect(SocketAddress(shortText: text)?.shortText == text)
        #expect(SocketAddress(shortText: text + "000000") == nil)
    }
}
