import NIOCore

/// Notes that the bytes of a TLS connection are others than those that were sent. No block can show that: a record that was damaged,
/// or one beside which bytes are missing, is never decrypted.
final class DamageNote: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    private let found: (FoundHarm) -> Void

    init(_ found: @escaping (FoundHarm) -> Void) { self.found = found }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        if let name = Self.name(of: error) {
            self.found(FoundHarm(harm: .corrupt, count: 1, why: "the bytes of a TLS connection are others (\(name))"))
        }
        context.fireErrorCaught(error)
    }

    /// BoringSSL's name for what it found, or for what the other end says that it found; nil for errors of any other kind.
    static func name(of error: any Error) -> String? {
        let text = String(describing: error)
        return Self.names.first(where: text.contains)
    }

    private static let names = [
        "BAD_RECORD_MAC", "BAD_DECRYPT", "INVALID_OUTER_RECORD_TYPE", "WRONG_VERSION_NUMBER", "ENCRYPTED_LENGTH_TOO_LONG",
        "DATA_LENGTH_TOO_LONG", "RECORD_OVERFLOW",
    ]
}
