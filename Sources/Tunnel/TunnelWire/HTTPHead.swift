import NIOCore

/// The start line and header fields of an HTTP/1.1 request or response (RFC 9112).
///
/// NIOHTTP1's decoder works only in a channel's pipeline. These heads are read without I/O, and what follows them is rarely HTTP.
package struct HTTPHead: Equatable, Sendable {
    package struct Field: Equatable, Sendable {
        package var name: String
        package var value: String

        package init(_ name: String, _ value: String) {
            self.name = name
            self.value = value
        }
    }

    /// Fronts add fields of their own, such as cookies and trace ids.
    package static let limit = 16_384

    package var startLine: String
    package var fields: [Field]

    package init(_ startLine: String, fields: [Field]) {
        self.startLine = startLine
        self.fields = fields
    }

    package var encoded: ByteBuffer {
        ByteBuffer(
            string: ([self.startLine] + self.fields.map { "\($0.name): \($0.value)" } + ["", ""]).joined(separator: "\r\n"))
    }

    /// The code in a response's start line; nil if that is not HTTP/1.
    package static func statusCode(in startLine: String) -> Int? {
        guard startLine.hasPrefix("HTTP/1."), let word = startLine.split(separator: " ").dropFirst().first, let code = Int(word)
        else { return nil }
        return (100...599).contains(code) ? code : nil
    }

    /// The values of all fields with this name, in order and lower-cased.
    func values(_ name: String) -> [String] { self.fields.filter { $0.name.lowercased() == name }.map { $0.value.lowercased() } }

    /// The elements of all comma-separated fields with this name, in order and lower-cased.
    package func list(_ name: String) -> [String] {
        self.values(name).flatMap { $0.split { $0 == "," || $0 == " " } }.map(String.init)
    }

    package var upgradesToWebSocket: Bool { self.list("upgrade").contains("websocket") }

    /// The address that the nearest front added to `X-Forwarded-For`. Earlier ones are only the dialer's claims.
    package var forwardedFor: SocketAddress? {
        guard let last = self.list("x-forwarded-for").last, !last.contains("%") else { return nil }
        if let address = try? SocketAddress(ipAddress: last, port: 0) { return address }
        // Some fronts append the port.
        guard let colon = last.lastIndex(of: ":"), let port = UInt16(last[colon...].dropFirst()) else { return nil }
        return try? SocketAddress(ipAddress: String(last[..<colon].filter { $0 != "[" && $0 != "]" }), port: Int(port))
    }
}
