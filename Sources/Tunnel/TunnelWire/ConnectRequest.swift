import NIOCore

/// An error response to HTTP CONNECT. kubectl shows the reason phrase but not the body, so the phrase carries the whole message.
package struct ConnectError: Error, Sendable, Equatable, CustomStringConvertible {
    /// A reason begins with this if the server has dialled without a tunnel. HTTP's status line has no other room for that.
    package static let serverAsDialer = "the server"

    package let status: Int
    /// Printable ASCII on one line.
    package let reason: String

    package init(_ status: Int, _ reason: String) {
        self.status = status
        self.reason = WireText.clean(reason, limit: 500)
    }

    package var description: String { "\(self.status) \(self.reason)" }

    package var wasDialledByServer: Bool { self.reason.hasPrefix(Self.serverAsDialer) }

    package var response: String { "HTTP/1.1 \(self)\r\nConnection: close\r\nContent-Length: 0\r\n\r\n" }
}

/// Incrementally parses the head of an HTTP CONNECT request (RFC 9110, section 9.3.6). Header fields are ignored.
package struct ConnectRequestParser: Sendable {
    package static let longestHead = 4_096
    /// kube-apiserver fails the connection if anything follows this response before it has sent its own first bytes.
    package static let success = "HTTP/1.1 200 OK\r\n\r\n"

    private static let malformed = ConnectError(400, "expected CONNECT host:port HTTP/1.1")

    private var bytes = ByteBuffer()
    private var parser = HTTPHead.Parser(limit: Self.longestHead)

    package init() {}

    /// Returns the request target and the bytes after the head, once the head is complete.
    package mutating func feed(_ more: ByteBuffer) throws(ConnectError) -> (target: String, rest: ByteBuffer)? {
        self.bytes.writeImmutableBuffer(more)
        let view = self.bytes.readableBytesView
        guard view.starts(with: "CONNECT ".utf8.prefix(view.count)) else {
            throw ConnectError(405, "only HTTP CONNECT is supported: set proxyProtocol: HTTPConnect in the egress selector file")
        }
        let head: HTTPHead?
        do {
            head = try self.parser.read(from: &self.bytes)
        } catch {
            guard error.kind == .tooLong else { throw Self.malformed }
            throw ConnectError(431, "the request is longer than \(Self.longestHead) bytes")
        }
        guard let words: [Substring] = head?.startLine.split(separator: " ") else { return nil }
        guard words.count == 3, words[2].hasPrefix("HTTP/1.") else { throw Self.malformed }
        return (String(words[1]), self.bytes)
    }
}
