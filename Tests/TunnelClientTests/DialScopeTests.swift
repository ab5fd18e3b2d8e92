import Addresses
import Testing
import TunnelWire

@testable import TunnelClient

/// The worker that dials has 192.168.1.10/24.
@Suite struct DialScopeTests {
    private func candidates(_ claimed: String, port: UInt16 = 17_100, seenAt: String = "", dialled: UInt16 = 0) -> [String] {
        let scope = DialScope(
            locals: [.init(address: 0xC0A8_010A, prefixLength: 24)], ranges: [CIDR("198.19.0.0/16")].compactMap(\.self))
        var locator = Locator(port: port, locals: [.init(address: IPAddress(claimed)?.ipv4 ?? 0, prefixLength: 0)])
        locator.observed = IPAddress(seenAt)?.bytes ?? []
        locator.dialledPort = dialled
        return scope.candidates(of: locator).map { "\($0.address)" }
    }

    @Test func theLANComesFirst() {
        #expect(self.candidates("192.168.1.11", seenAt: "203.0.113.7") == ["192.168.1.11:17100", "203.0.113.7:17100"])
    }

    @Test(arguments: ["127.0.0.1", "169.254.0.9", "10.0.0.1", "203.0.113.7", "192.168.1.10"])
    func aWorkerCanOnlyClaimAnotherAddressOfTheLAN(address: String) { #expect(self.candidates(address).isEmpty) }

    @Test func aWorkerCannotChooseThePort() { #expect(self.candidates("192.168.1.11", port: 22, seenAt: "203.0.113.7").isEmpty) }

    @Test func aPrivateAddressIsDialledOnlyIfTheOperatorNamedIt() {
        #expect(self.candidates("10.0.0.1", seenAt: "10.0.0.1").isEmpty)
        #expect(self.candidates("10.0.0.1", seenAt: "10.0.0.1", dialled: 443) == ["10.0.0.1:443"])
    }

    @Test func noLinkLeadsThroughTheDevice() { #expect(self.candidates("10.0.0.1", seenAt: "198.19.0.2", dialled: 443).isEmpty) }
}
