import NIOCore
import Testing
import TunnelWire

@Suite struct LinkPrefaceTests {
    private static func header(_ source: String, _ destination: String) throws -> ProxyHeader {
        ProxyHeader(
            source: try SocketAddress(ipAddress: source, port: 56_324),
            destination: try SocketAddress(ipAddress: destination, port: 443))
    }

    private static func v2(_ bytes: [UInt8]) -> ByteBuffer { ByteBuffer(bytes: ProxyHeader.v2Signature + bytes) }

    private static func preface(_ bytes: ByteBuffer) -> LinkPreface {
        var preface = LinkPreface()
        preface.feed(bytes)
        return preface
    }

    @Test func headersAreEncodedAsSpecified() throws {
        let header = try Self.header("192.168.0.1", "192.168.0.11")
        #expect(String(buffer: header.encoded(.v1)) == "PROXY TCP4 192.168.0.1 192.168.0.11 56324 443\r\n")
        #expect(header.encoded(.v2) == Self.v2([0x21, 0x11, 0, 12, 192, 168, 0, 1, 192, 168, 0, 11, 0xdc, 0x04, 0x01, 0xbb]))
        let mixed = try Self.header("192.0.2.1", "2001:db8::1")
        #expect(String(buffer: mixed.encoded(.v1)) == "PROXY TCP6 ::ffff:192.0.2.1 2001:db8::1 56324 443\r\n")
        let unknown = ProxyHeader(source: try SocketAddress(unixDomainSocketPath: "/run/x"), destination: header.destination)
        #expect(String(buffer: unknown.encoded(.v1)) == "PROXY UNKNOWN\r\n")
        #expect(unknown.encoded(.v2) == Self.v2([0x20, 0, 0, 0]))
    }

    @Test(arguments: [ProxyHeader.Version.v1, .v2]) func aHeaderIsConsumedOnlyWhenComplete(version: ProxyHeader.Version) throws {
        let header = try Self.header("2001:db8::7", "2001:db8::1")
        var (missing, received) = (header.encoded(version), ByteBuffer())
        while let byte = missing.readInteger(as: UInt8.self) {
            #expect(try ProxyHeader.read(from: &received) == nil)
            received.writeInteger(byte)
        }
        received.writeString("link")
        #expect(try ProxyHeader.read(from: &received) == header)
        #expect(String(buffer: received) == "link")
    }

    @Test func tlvsAndOtherFamiliesAreSkipped() throws {
        var withTLV = Self.v2([0x21, 0x11, 0, 16, 10, 0, 0, 1, 10, 0, 0, 2, 0xdc, 0x04, 0x01, 0xbb, 4, 0, 1, 0, 22])
        #expect(try ProxyHeader.read(from: &withTLV) == Self.header("10.0.0.1", "10.0.0.2"))
        var unix = Self.v2([0x21, 0x31, 0, 2, 1, 2, 22])
        #expect(try ProxyHeader.read(from: &unix) == ProxyHeader(source: nil, destination: nil))
        #expect(withTLV == ByteBuffer(bytes: [22]) && unix == withTLV)
    }

    @Test(
        arguments: [
            "PROXY TCP4 10.0.0.1 10.0.0.2 1 2\n", "PROXY TCP4 10.0.0.1 10.0.0.2 1\r\n", "PROXY UDP4 10.0.0.1 10.0.0.2 1 2\r\n",
            "PROXY TCP4 ::1 ::2 1 2\r\n", "PROXY TCP4 10.0.0.1 10.0.0.2 65536 2\r\n", "PROXY TCP4 10.0.0.1 10.0.0.2 +1 2\r\n",
            "PROXY TCP4 10.0.0.1\0 10.0.0.2 1 2\r\n", "PROXY " + String(repeating: "x", count: 101),
            "GET / HTTP/1.1\r\nno colon\r\n\r\n", "GET /" + String(repeating: "x", count: HTTPHead.limit),
        ].map { ByteBuffer(string: $0) } + [[0x31, 0x11, 0, 0], [0x21, 0x11, 0, 1, 0], [0x21, 0x11, 0x10, 1]].map(Self.v2))
    func invalidInputIsRejected(bytes: ByteBuffer) {
        var preface = Self.preface(bytes)
        #expect(throws: WireError.self) { try preface.next() }
    }

    @Test func aSecondHeaderIsNotTheFronts() throws {
        let header = try Self.header("10.0.0.1", "10.0.0.2")
        var preface = Self.preface(header.encoded(.v2))
        preface.feed(header.encoded(.v1))
        #expect(try preface.next() == .proxy(header))
        #expect(try preface.next() == .link(header.encoded(.v1)))
    }

    @Test func aRequestMayFollowAHeader() throws {
        var preface = Self.preface(ByteBuffer(string: "PROXY UNKNOWN\r\nGET /x HTTP/1.1\r\nUpgrade:  WebSocket \r\n\r"))
        #expect(try preface.next() == .proxy(ProxyHeader(source: nil, destination: nil)))
        #expect(try preface.next() == nil)
        preface.feed(ByteBuffer(string: "\nframes"))
        let head = HTTPHead("GET /x HTTP/1.1", fields: [.init("Upgrade", "WebSocket")])
        #expect(try preface.next() == .request(head, rest: ByteBuffer(string: "frames")))
        #expect(head.upgradesToWebSocket)
    }

    @Test(arguments: [
        ("10.9.9.9, 192.0.2.1", "192.0.2.1"), ("2001:DB8::1", "2001:db8::1"), ("192.0.2.1:4711", "192.0.2.1"),
        ("[2001:db8::1]:4711", "2001:db8::1"), ("192.0.2.1, unknown", nil), ("", nil),
    ])
    func onlyTheLastForwardedAddressCounts(value: String, expected: String?) {
        #expect(HTTPHead("GET / HTTP/1.1", fields: [.init("X-Forwarded-For", value)]).forwardedFor?.ipAddress == expected)
    }
}
