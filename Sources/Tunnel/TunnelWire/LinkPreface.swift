import NIOCore

/// Parses what a front sends on the link port before the link's own bytes: a PROXY header, an HTTP request, both or neither.
package struct LinkPreface: Sendable {
    package enum Part: Equatable, Sendable {
        case proxy(ProxyHeader)
        /// Final. The bytes after it are WebSocket frames if the request is accepted.
        case request(HTTPHead, rest: ByteBuffer)
        /// Final. These bytes are the start of the link.
        case link(ByteBuffer)
    }

    private static let requestStart = Array("GET ".utf8)

    private var bytes: ByteBuffer?
    private var parser = HTTPHead.Parser()
    /// A second header would be the dialer's own, passed on by the front.
    private var allowsProxyHeader = true

    package init() {}

    package mutating func feed(_ more: ByteBuffer) { self.bytes.setOrWriteImmutableBuffer(more) }

    /// Nil if more bytes are needed. Do not call it after a final part or an error.
    package mutating func next() throws(WireError) -> Part? {
        guard var bytes = self.bytes, bytes.readableBytes > 0 else { return nil }
        if self.allowsProxyHeader, [ProxyHeader.v1Signature, ProxyHeader.v2Signature].contains(where: bytes.mayStart) {
            guard let header = try ProxyHeader.read(from: &bytes) else { return nil }
            self.bytes = bytes
            self.allowsProxyHeader = false
            return .proxy(header)
        }
        guard bytes.mayStart(with: Self.requestStart) else { return .link(bytes) }
        guard let head = try self.parser.read(from: &bytes) else { return nil }
        return .request(head, rest: bytes)
    }
}
