import NIOCore
import TunnelWire

/// Parses what a front may send before a link: PROXY headers of both versions, and the HTTP head of a WebSocket.
package enum LinkPrefaceCheck {
    private struct Outcome: Equatable {
        var header: ProxyHeader?
        var request: HTTPHead?
        /// What is passed on after the preface; nil if that is incomplete or invalid.
        var rest: [UInt8]?
        var error: WireError.Kind?
    }

    /// The body of the fuzz target: the first byte is the size of a read, and the rest is the connection's bytes.
    package static func run(_ input: [UInt8]) -> String? {
        let bytes = Array(input.dropFirst())
        let whole = Self.parse(bytes, readSize: bytes.count + 1)
        guard whole == Self.parse(bytes, readSize: Int(input.first ?? 0) + 1) else { return "the result depends on the reads" }
        if let rest = whole.rest, !bytes.suffix(rest.count).elementsEqual(rest) { return "the link's bytes were changed" }
        if whole.rest == nil, whole.error == nil, bytes.count > 16 + ProxyHeader.v2Limit + HTTPHead.limit {
            return "still buffering after \(bytes.count) bytes"
        }
        return whole.header.flatMap(Self.check) ?? whole.request.flatMap(Self.check)
    }

    private static func parse(_ bytes: [UInt8], readSize: Int) -> Outcome {
        var (preface, outcome, unread) = (LinkPreface(), Outcome(), bytes[...])
        do {
            while outcome.rest == nil {
                switch try preface.next() {
                case .proxy(let header): outcome.header = header
                case .request(let head, let rest):
                    (outcome.request, outcome.rest) = (head, rest.readableBytesView + Array(unread))
                case .link(let rest): outcome.rest = rest.readableBytesView + Array(unread)
                case nil where unread.isEmpty: return outcome
                case nil:
                    preface.feed(ByteBuffer(bytes: unread.prefix(readSize)))
                    unread = unread.dropFirst(readSize)
                }
            }
        } catch {
            outcome.error = error.kind
        }
        return outcome
    }

    private static func check(_ header: ProxyHeader) -> String? {
        for version in [ProxyHeader.Version.v1, .v2] {
            var encoded = header.encoded(version)
            guard (try? ProxyHeader.read(from: &encoded)) == header, encoded.readableBytes == 0 else {
                return "\(header) does not round-trip in \(version)"
            }
        }
        return nil
    }

    private static func check(_ head: HTTPHead) -> String? {
        let texts = [head.startLine] + head.fields.flatMap { [$0.name, $0.value] }
        guard texts.joined().utf8.allSatisfy({ (0x20...0x7E).contains($0) }) else { return "a head with unprintable text" }
        return head.forwardedFor.flatMap { $0.ipAddress == nil ? "a source without an IP address" : nil }
    }
}
