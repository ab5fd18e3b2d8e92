import NIOCore
import NIOHTTP1
import NIOWebSocket
import Support
import TunnelWire

/// The opening handshake of a WebSocket (RFC 6455, section 4). An instance is the client's half.
struct WebSocketHandshake {
    private let upgrader = NIOWebSocketClientUpgrader { channel, _ in channel.eventLoop.makeSucceededVoidFuture() }

    /// - Parameter authority: the value of `Host`.
    func request(authority: String, path: String) -> HTTPHead {
        var headers: HTTPHeaders = [
            "Host": authority, "User-Agent": "gotunnel/\(Version.current)", "Upgrade": "websocket", "Connection": "Upgrade",
        ]
        self.upgrader.addCustom(upgradeRequestHeaders: &headers)
        return HTTPHead("GET \(path) HTTP/1.1", headers)
    }

    /// Throws unless `response` accepts the request.
    func verify(_ response: HTTPHead) throws(HandshakeError) {
        let status = response.startLine.split(separator: " ").dropFirst()
        guard status.first == "101" else {
            let hint =
                ["502", "503", "504"].contains(status.first)
                ? "check that the server runs, and that the front passes the upgrade to server.addr as plain HTTP/1.1"
                : "check the path, and that the front passes WebSocket requests for it to server.addr"
            throw HandshakeError(
                .disconnected, "the front answered \(PrintableText.clean(status.joined(separator: " "), limit: 60)): \(hint)")
        }
        let head = HTTPResponseHead(version: .http1_1, status: .switchingProtocols, headers: response.headers)
        guard response.upgradesToWebSocket, self.upgrader.shouldAllowUpgrade(upgradeResponse: head) else {
            throw HandshakeError(.malformed, "the front switched protocols without accepting our WebSocket key")
        }
    }

    /// The server's half; nil unless `request` is a valid upgrade. The path is the front's business.
    static func response(to request: HTTPHead, on channel: any Channel) -> HTTPHead? {
        guard request.upgradesToWebSocket else { return nil }
        let upgrader = NIOWebSocketServerUpgrader(
            shouldUpgrade: { channel, _ in channel.eventLoop.makeSucceededFuture([:]) },
            upgradePipelineHandler: { channel, _ in channel.eventLoop.makeSucceededVoidFuture() })
        let head = HTTPRequestHead(version: .http1_1, method: .GET, uri: "/", headers: request.headers)
        var response: HTTPHead?
        // Completes at once, because `shouldUpgrade` does.
        upgrader.buildUpgradeResponse(channel: channel, upgradeRequest: head, initialResponseHeaders: [:]).assumeIsolated()
            .whenSuccess { response = HTTPHead("HTTP/1.1 101 Switching Protocols", $0) }
        return response
    }
}

extension HTTPHead {
    fileprivate init(_ startLine: String, _ headers: HTTPHeaders) {
        self.init(startLine, fields: headers.map { Field($0.name, $0.value) })
    }

    fileprivate var headers: HTTPHeaders { HTTPHeaders(self.fields.map { ($0.name, $0.value) }) }
}
