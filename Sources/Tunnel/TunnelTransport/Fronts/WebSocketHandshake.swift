import Addresses
import NIOCore
import NIOHTTP1
import NIOWebSocket
import Support
import TunnelWire

/// The opening handshake of a WebSocket (RFC 6455, section 4). An instance is the client's half.
struct WebSocketHandshake {
    private let upgrader = NIOWebSocketClientUpgrader { channel, _ in channel.eventLoop.makeSucceededVoidFuture() }

    /// - Parameter authority: the value of `Host`.
    func request(authority: String, path: String, adding added: [String: Secret] = [:]) -> HTTPHead {
        var headers: HTTPHeaders = [
            "Host": authority, "User-Agent": "gotunnel/\(Version.current)", "Upgrade": "websocket", "Connection": "Upgrade",
        ]
        for (name, value) in added.sorted(by: { $0.key < $1.key }) { headers.replaceOrAdd(name: name, value: value.reveal()) }
        self.upgrader.addCustom(upgradeRequestHeaders: &headers)
        return HTTPHead("GET \(path) HTTP/1.1", headers)
    }

    /// The path to request next; nil unless `response` is a redirect. Throws for another origin, which must not get the headers.
    /// - Parameter path: that of the request.
    static func redirect(in response: HTTPHead, from url: HostPort, path: String) throws(HandshakeError) -> String? {
        guard ["301", "302", "303", "307", "308"].contains(response.status.first),
            let field = response.fields.first(where: { $0.name.lowercased() == "location" })
        else { return nil }
        var target = field.value.prefix { $0 != "#" }
        if let slashes = target.firstRange(of: "//"), case let scheme = target[..<slashes.lowerBound].lowercased(),
            scheme.isEmpty || (scheme.hasSuffix(":") && scheme.dropLast().allSatisfy(\.isLetter))
        {
            let authority = target[slashes.upperBound...].prefix { !"/?".contains($0) }
            let other = HostPort.server("wss://\(authority)")
            guard ["", "https:", "wss:"].contains(scheme), other?.host == url.host, other?.port == url.port else {
                // The rest of the URL may hold a token.
                let origin = PrintableText.clean("\(scheme)//\(authority.split(separator: "@").last ?? "")", limit: 100)
                let hint = "dial that address if it is the tunnel's, or set client.websocket_headers if it is a login page"
                throw HandshakeError(.disconnected, "the front redirects to another origin, \(origin): \(hint)")
            }
            target = target[authority.endIndex...]
            if !target.hasPrefix("/") { target = "/" + target }
        }
        guard !target.isEmpty, !target.contains(" ") else {
            throw HandshakeError(.malformed, "the front redirects to an invalid URL")
        }
        if target.hasPrefix("/") { return String(target) }
        let base = path.prefix { $0 != "?" }
        return "\(target.hasPrefix("?") ? base : base[...(base.lastIndex(of: "/") ?? base.startIndex)])\(target)"
    }

    /// Throws unless `response` accepts the request.
    func verify(_ response: HTTPHead) throws(HandshakeError) {
        let status = response.status
        guard status.first == "101" else {
            let hint =
                switch status.first ?? "" {
                case "401", "403": "it denies access; check its access rules, and client.websocket_headers if it wants a header"
                case "502", "503", "504":
                    "check that the server runs, and that the front passes the upgrade to server.addr as plain HTTP/1.1"
                default: "check the path, and that the front passes WebSocket requests for it to server.addr"
                }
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

    /// Of a response: the code, then the words of the reason phrase.
    fileprivate var status: ArraySlice<Substring> { self.startLine.split(separator: " ").dropFirst() }

    fileprivate var headers: HTTPHeaders { HTTPHeaders(self.fields.map { ($0.name, $0.value) }) }
}
