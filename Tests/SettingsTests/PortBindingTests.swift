import Addresses
import Testing

@Suite struct PortBindingTests {
    private let sources = ["192.0.2.0/24", "2001:db8::/32"].compactMap { CIDR($0) }

    @Test(arguments: [nil, IPAddress.any] as [IPAddress?])
    func anOlderServerFindsNoAddressInIt(address: IPAddress?) throws {
        let binding = PortBinding(address: address, sources: self.sources)
        let text = try #require(binding.text)
        #expect(IPAddress(text) == nil)
        #expect(PortBinding(text) == binding)
    }

    @Test func admitsOnlyItsSources() {
        let binding = PortBinding(address: nil, sources: self.sources)
        for source in ["192.0.2.7:1", "[::ffff:192.0.2.7]:1", "[2001:db8::1]:1"] { #expect(binding.admits(source)) }
        for source in ["192.0.3.7:1", "[::1]:1", "unix", ""] { #expect(!binding.admits(source)) }
    }

    @Test func anUnreadableRangeAdmitsNobody() { #expect(!PortBinding("0.0.0.0 from anywhere").admits("192.0.2.7:1")) }
}
