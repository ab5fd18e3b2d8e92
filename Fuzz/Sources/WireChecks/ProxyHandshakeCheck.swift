import NIOCore
import TunnelWire

/// Reads any bytes as the answers of an outbound proxy.
package enum ProxyHandshakeCheck {
    private struct Outcome: Equatable {
        var sent: [ByteBuffer] = []
        var failure: String?
        /// What the server has sent, once the proxy has connected.
        var unread: ByteBuffer?
    }

    /// The body of the fuzz target: the first byte chooses the protocol, and the rest is what the proxy sends.
    package static func run(_ input: [UInt8]) -> String? {
        let handshake =
            switch (input.first ?? 0) % 3 {
            case 0: ProxyHandshake(httpTo: "example.org", port: 443, basicCredentials: nil)
            case 1: ProxyHandshake(socksTo: "example.org", port: 443, credentials: nil)
            default: ProxyHandshake(socksTo: "2001:db8::1", port: 443, credentials: ("user", "password"))
            }
        let bytes = input.dropFirst()
        let whole = Self.outcome(of: handshake, [ByteBuffer(bytes: bytes)])
        guard whole == Self.outcome(of: handshake, bytes.map { ByteBuffer(integer: $0) }) else {
            return "the outcome depends on how the answer is fragmented"
        }
        let isWaiting = whole.failure == nil && whole.unread == nil
        return isWaiting && bytes.count > ProxyHandshake.longestResponse ? "an answer above the limit is buffered" : nil
    }

    private static func outcome(of handshake: ProxyHandshake, _ pieces: [ByteBuffer]) -> Outcome {
        var (handshake, outcome, pieces) = (handshake, Outcome(), pieces[...])
        do {
            while outcome.unread == nil {
                switch try handshake.next() {
                case .send(let bytes): outcome.sent.append(bytes)
                case .connected(let unread): outcome.unread = unread
                case .wait:
                    guard let piece = pieces.popFirst() else { return outcome }
                    handshake.feed(piece)
                }
            }
        } catch {
            outcome.failure = error.description
        }
        for piece in pieces { outcome.unread?.writeImmutableBuffer(piece) }
        return outcome
    }
}
