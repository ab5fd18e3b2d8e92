import Addresses
import Testing

@testable import Settings

@Suite struct WebSocketAddressTests {
    @Test(arguments: [
        ("wss://Tunnel.example.org/Go?x=1", "wss://tunnel.example.org/Go?x=1", 443), ("WSS://h:443", "wss://h/", 443),
        ("wss://[fd00::1]", "wss://[fd00::1]/", 443), ("wss://[fd00::1]:8443?a", "wss://[fd00::1]:8443/?a", 8_443),
        ("h:443", "h:443", 443),
    ])
    func anAddressIsNormalised(text: String, canonical: String, port: Int) throws {
        let address = try #require(HostPort.server(text))
        #expect(address.description == canonical && address.port == port)
        #expect(HostPort.server(canonical) == address)
    }

    @Test(arguments: [
        ("wss://", "neither a name"), ("wss://h:0/", "its port"), ("wss://h/a b", "a space"), ("wss://u:secret@h/", "no user"),
        ("wss://h/" + String(repeating: "x", count: 246), "longer than 253"), ("ws://h/x", "must start with wss://"),
    ])
    func anInvalidURLIsExplained(text: String, reason: String) {
        guard case .failure(let rejection) = Rule.serverAddress().parse(text, true) else {
            Issue.record("accepted")
            return
        }
        #expect(rejection.message?.contains(reason) == true && rejection.message?.contains("secret") == false)
    }

    /// Version 0.1.0 parses an announced host in the same way, and skips a URL only because of this.
    @Test func aURLIsNoHostAndNoTCPAddress() {
        #expect(Host("wss://h/") == nil && HostPort("wss://h:443") == nil)
    }
}
