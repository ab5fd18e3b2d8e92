import NIOCore
import Testing
import TunnelWire

@Suite struct ProxyHandshakeTests {
    private static let http = ProxyHandshake(httpTo: "2001:db8::1", port: 443, basicCredentials: "YTpi")

    private static func answer(_ handshake: inout ProxyHandshake, _ bytes: [UInt8]) throws -> ProxyHandshake.Step {
        handshake.feed(ByteBuffer(bytes: bytes))
        return try handshake.next()
    }

    @Test func connectNamesTheServerAndTheCredentials() {
        let lines = [
            "CONNECT [2001:db8::1]:443 HTTP/1.1", "Host: [2001:db8::1]:443", "User-Agent: gotunnel",
            "Proxy-Authorization: Basic YTpi", "", "",
        ]
        #expect(String(buffer: Self.http.firstMessage) == lines.joined(separator: "\r\n"))
    }

    @Test(arguments: [
        "HTTP/1.0 200 Connection established\r\nProxy-agent: x\r\n\r\n", "HTTP/1.1 204\n\n",
        "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n",
    ])
    func anySuccessConnects(response: String) throws {
        var handshake = Self.http
        #expect(try Self.answer(&handshake, response.utf8.dropLast()) == .wait)
        #expect(try Self.answer(&handshake, Array("\nrest".utf8)) == .connected(unread: ByteBuffer(string: "rest")))
    }

    @Test(arguments: [
        ("HTTP/1.1 407 YTpi\r\n\r\n", "authentication failed (HTTP 407)"), ("HTTP/1.1 403 No\r\n", "it forbids CONNECT"),
        ("HTTP/1.1 502 No\r\n", "it cannot reach the server"), ("SSH-2.0-OpenSSH\r\n", "its answer is not HTTP"),
    ])
    func anHTTPFailureIsExplainedWithoutTheProxysText(response: String, reason: String) {
        var handshake = Self.http
        let failure = #expect(throws: ProxyHandshake.Failure.self) { try Self.answer(&handshake, Array(response.utf8)) }
        #expect(failure?.description.hasPrefix(reason) == true && failure?.description.contains("YTpi") == false)
    }

    @Test(arguments: [
        (["NTLM"], "it offers only NTLM authentication; run a local relay", false),
        (["Negotiate", "ntlm"], "it offers only NTLM and Negotiate authentication", false),
        (["Digest realm=\"a\""], "it does not offer Basic", false),
        (["NTLM, Basic realm=\"a\""], "authentication failed", true), ([], "authentication failed", true),
    ])
    func onlyAProxyThatTakesPasswordsCanRefuseOne(challenges: [String], reason: String, isPasswordRefused: Bool) {
        var handshake = Self.http
        let response = "HTTP/1.1 407 No\r\n" + challenges.map { "Proxy-Authenticate: \($0)\r\n" }.joined() + "\r\n"
        let failure = #expect(throws: ProxyHandshake.Failure.self) { try Self.answer(&handshake, Array(response.utf8)) }
        #expect(failure?.description.hasPrefix(reason) == true && failure?.isPasswordRefused == isPasswordRefused)
    }

    @Test func aPasswordThatWasNotSentIsNotRefused() {
        var handshake = ProxyHandshake(httpTo: "a.org", port: 443, basicCredentials: nil)
        #expect(throws: ProxyHandshake.Failure("it requires authentication; add a user name and password")) {
            try Self.answer(&handshake, Array("HTTP/1.1 407 No\r\n\r\n".utf8))
        }
    }

    @Test(arguments: ["a", "a: b\r\n"])
    func aResponseIsBounded(filler: String) {
        var handshake = Self.http
        let response = "HTTP/1.1 200 OK\r\n" + String(repeating: filler, count: ProxyHandshake.longestResponse)
        #expect(throws: ProxyHandshake.Failure("its response is too long")) { try Self.answer(&handshake, Array(response.utf8)) }
    }

    @Test(arguments: [
        ("a.org", "03 05 612e6f7267"), ("192.0.2.1", "01 c0000201"), ("::1", "04 00000000000000000000000000000001"),
    ])
    func socksLogsInAndLeavesANameUnresolved(host: String, address: String) throws {
        var handshake = ProxyHandshake(socksTo: host, port: 443, credentials: ("a", "bc"))
        #expect(handshake.firstMessage.bytes == hex("05 02 00 02"))
        #expect(try Self.answer(&handshake, [5, 2]) == .send(ByteBuffer(bytes: hex("01 01 61 02 6263"))))
        #expect(try Self.answer(&handshake, [1, 0]) == .send(ByteBuffer(bytes: hex("05 01 00 \(address) 01bb"))))
        #expect(try Self.answer(&handshake, hex("05 00 00 \(address) 00")) == .wait)
        #expect(try Self.answer(&handshake, [0, 7]) == .connected(unread: ByteBuffer(bytes: [7])))
    }

    @Test(arguments: [
        ("05 ff", "it requires authentication; add a user name and password"),
        ("05 00 05 05", "it cannot reach the server (connection refused)"),
        ("48 54", "its answer is not SOCKS5; check its scheme and port"),
        ("05 00 05 00 00 09 00", "its answer is not SOCKS5; check its scheme and port"),
    ])
    func aSOCKSFailureIsExplained(answers: String, reason: String) {
        var handshake = ProxyHandshake(socksTo: "a.org", port: 443, credentials: nil)
        handshake.feed(ByteBuffer(bytes: hex(answers)))
        #expect(throws: ProxyHandshake.Failure(reason)) { while case .send = try handshake.next() {} }
    }
}
