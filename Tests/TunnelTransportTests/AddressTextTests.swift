import NIOCore
import Testing
import TunnelTransport

@Suite struct AddressTextTests {
    @Test(arguments: [("192.0.2.1", 17_000), ("0.0.0.0", 0), ("255.254.10.200", 65_535)])
    func anIPv4Address(ip: String, port: Int) throws {
        #expect(try SocketAddress(ipAddress: ip, port: port).shortText == "\(ip):\(port)")
    }

    @Test func otherAddresses() throws {
        #expect(try SocketAddress(ipAddress: "2001:db8::1", port: 443).shortText == "[2001:db8::1]:443")
        #expect(try SocketAddress(unixDomainSocketPath: "/run/some.sock").shortText == "unix")
    }
}
