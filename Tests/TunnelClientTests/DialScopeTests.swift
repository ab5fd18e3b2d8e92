import Addresses
import NodeNetwork
import Testing
import TunnelWire

@testable import TunnelClient

/// The worker that dials has 192.168.1.10/24.
@Suite struct DialScopeTests {
    private var networks: [NetworkPreferences] = []
    private var ownIPv6 = ["2001:db8:1::10", "fd00:1::10"]

    private func candidates(
        _ claimed: String, port: UInt16 = 17_100, seenAt: String = "10.9.9.9", dialled: UInt16 = 0
    ) -> [String] {
        var scope = DialScope(ranges: [CIDR("198.19.0.0/16")].compactMap(\.self))
        scope.networks = self.networks
        scope.lans.ipv4 = [.init(address: 0xC0A8_010A, prefixLength: 24)]
        scope.lans.ipv6 = self.ownIPv6.compactMap { IPAddress($0) }.map { .init($0, subnet: CIDR(around: $0, length: 64)) }
        let address = IPAddress(claimed) ?? .any
        var locator = Locator(
            port: port, locals: address.ipv4.map { [.init(address: $0, prefixLength: 0)] } ?? [],
            ipv6: IPv6Address(address).map { [$0] } ?? [])
        locator.observed = IPAddress(seenAt)?.bytes ?? []
        locator.dialledPort = dialled
        return scope.candidates(of: locator).map(\.text)
    }

    @Test func theLANComesFirst() {
        #expect(self.candidates("192.168.1.11", seenAt: "203.0.113.7") == ["192.168.1.11:17100", "203.0.113.7:17100"])
    }

    @Test(arguments: ["127.0.0.1", "169.254.0.9", "10.0.0.1", "203.0.113.7", "192.168.1.10"])
    func aWorkerCanOnlyClaimAnotherAddressOfTheLAN(address: String) { #expect(self.candidates(address).isEmpty) }

    @Test(arguments: [
        ("2001:db8:2::7", true), ("fd00:1::11", true), ("fd00:2::11", false), ("2001:db8:1::10", false), ("::1", false),
        ("fe80::1", false), ("::ffff:10.0.0.1", false), ("64:ff9b::10.0.0.1", false), ("fd6b:3e91:c427::c613:2", false),
    ])
    mutating func anIPv6AddressIsDialledIfItIsGlobalOrOnTheLAN(address: String, isDialled: Bool) {
        #expect(self.candidates(address) == (isDialled ? ["[\(address)]:17100"] : []))
        self.ownIPv6 = []
        #expect(self.candidates(address).isEmpty)
    }

    @Test func inTheSameSiteAnyPrivateAddressIsDialled() {
        #expect(
            ["10.0.0.1", "fd00:2::11", "203.0.113.7", "169.254.169.254"].flatMap { self.candidates($0, seenAt: "") } == [
                "10.0.0.1:17100", "[fd00:2::11]:17100",
            ])
    }

    @Test mutating func theWorkersListsGoBeforeTheClustersAndTheMostSpecificNetworkDecides() {
        func networks(_ texts: String...) -> [CIDR] { texts.compactMap { CIDR($0) } }
        self.networks = [
            NetworkPreferences(preferred: networks("10.1.0.0/16")),
            NetworkPreferences(preferred: networks("10.2.0.0/16", "203.0.113.0/24"), avoided: networks("10.0.0.0/8")),
        ]
        #expect(["10.1.0.1", "10.2.0.1", "10.3.0.1"].flatMap { self.candidates($0) } == ["10.1.0.1:17100", "10.2.0.1:17100"])
        #expect(self.candidates("10.3.0.1", seenAt: "").isEmpty)
        #expect(self.candidates("192.168.1.11", seenAt: "203.0.113.7") == ["203.0.113.7:17100", "192.168.1.11:17100"])
    }

    @Test func aWorkerCannotChooseThePort() { #expect(self.candidates("192.168.1.11", port: 22, seenAt: "203.0.113.7").isEmpty) }

    @Test func aPrivateAddressIsDialledOnlyIfTheOperatorNamedIt() {
        #expect(self.candidates("10.0.0.1", seenAt: "10.0.0.1").isEmpty)
        #expect(self.candidates("10.0.0.1", seenAt: "10.0.0.1", dialled: 443) == ["10.0.0.1:443"])
    }

    @Test func noLinkLeadsThroughTheDevice() { #expect(self.candidates("10.0.0.1", seenAt: "198.19.0.2", dialled: 443).isEmpty) }
}
