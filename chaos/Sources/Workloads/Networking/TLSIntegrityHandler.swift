import NIOCore

/// Reports TLS errors that mean damaged bytes. The pattern cannot show these, because a damaged record is never decrypted.
final class TLSIntegrityHandler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    /// BoringSSL's reasons, whether found locally or received as an alert.
    private static let reasons = [
        "BAD_RECORD_MAC", "BAD_DECRYPT", "INVALID_OUTER_RECORD_TYPE", "WRONG_VERSION_NUMBER", "ENCRYPTED_LENGTH_TOO_LONG",
        "DATA_LENGTH_TOO_LONG", "RECORD_OVERFLOW",
    ]

    private let report: (IntegrityError) -> Void

    init(_ report: @escaping (IntegrityError) -> Void) { self.report = report }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        if let reason = Self.reasons.first(where: String(describing: error).contains) {
            self.report(IntegrityError(harm: .corrupt, why: "a TLS record was damaged (\(reason))"))
        }
        context.fireErrorCaught(error)
    }
}
