import NIOCore
import Testing
import TunnelWire

@testable import TunnelTransport

@Suite struct DialTargetTests {
    @Test(arguments: [
        ("192.0.2.1:5", "10.0.0.1:80", "TCP4 192.0.2.1 10.0.0.1 5 80"), ("192.0.2.1:5", nil, "TCP4 192.0.2.1 0.0.0.0 5 0"),
        ("[::ffff:192.0.2.1]:5", "[::ffff:10.0.0.1]:80", "TCP4 192.0.2.1 10.0.0.1 5 80"),
        ("[2001:db8::1]:5", "nonsense", "TCP6 2001:db8::1 :: 5 0"), ("unknown", "10.0.0.1:80", "UNKNOWN"),
        ("192.0.2.1 10.0.0.1 5 80:5", nil, "UNKNOWN"), ("192.0.2.1:65536", nil, "UNKNOWN"),
    ])
    func theProxyHeaderHasOnlyValidAddresses(source: String, dialled: String?, line: String) throws {
        var sent = Open(destination: .service("a"), isRelayed: true, source: source)
        sent.dialled = dialled
        var payload = sent.payload()
        let open = try Open(reading: &payload)
        var target = DialTarget(unixPath: "/run/a.sock")
        #expect(target.forStream(open).header == nil)
        target.proxyProtocol = .v1
        #expect(target.forStream(open).header == ByteBuffer(string: "PROXY \(line)\r\n"))
    }
}
