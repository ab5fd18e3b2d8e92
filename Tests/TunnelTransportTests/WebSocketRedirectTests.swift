import Addresses
import Testing
import TunnelWire

@testable import TunnelTransport

@Suite struct WebSocketRedirectTests {
    private func redirect(to location: String) throws -> String? {
        let response = HTTPHead("HTTP/1.1 302 Found", fields: [.init("Location", location)])
        return try WebSocketHandshake.redirect(in: response, from: try #require(.server("wss://a.org")), path: "/x/y?q=/1")
    }

    @Test(arguments: [
        ("/z#part", "/z"), ("z", "/x/z"), ("?r", "/x/y?r"), ("https://A.org/z?r", "/z?r"), ("wss://a.org:443", "/"),
        ("//a.org/z", "/z"), ("/z?back=https://b.org", "/z?back=https://b.org"),
    ])
    func withinTheOriginItIsFollowed(location: String, path: String) throws { #expect(try self.redirect(to: location) == path) }

    @Test(arguments: [
        ("https://b.org/login?token=hunter2", "https://b.org"), ("http://a.org/x", "http://a.org"),
        ("https://a.org:8443/x", "https://a.org:8443"), ("//a.org:hunter2@b.org", "//b.org"),
    ])
    func anotherOriginIsNamed(location: String, origin: String) {
        let error = #expect(throws: HandshakeError.self) { try self.redirect(to: location) }
        #expect(error?.detail.contains("another origin, \(origin):") == true && error?.detail.contains("hunter2") == false)
    }
}
