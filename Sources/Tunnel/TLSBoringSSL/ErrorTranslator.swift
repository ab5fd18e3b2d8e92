import NIOCore
import NIOSSL
import TLSAPI

/// Replaces the errors of NIOSSL by `TLSError`.
final class ErrorTranslator: ChannelInboundHandler {
    typealias InboundIn = NIOAny

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        context.fireErrorCaught(Self.translate(error) ?? error)
    }

    private static func translate(_ error: any Error) -> TLSError? {
        switch error {
        case NIOSSLError.uncleanShutdown: .truncated
        case NIOSSLError.handshakeFailed(.sslError([.eofDuringHandshake])): .closedDuringHandshake
        case NIOSSLError.handshakeFailed(let cause): self.translate(cause, as: .handshake)
        case NIOSSLError.shutdownFailed(let cause): self.translate(cause, as: .record)
        case let cause as BoringSSLError: self.translate(cause, as: .record)
        default: nil
        }
    }

    /// NIOSSL exposes the reason only in its description, which ends in the path of a source file.
    private static func translate(_ error: BoringSSLError, as kind: TLSError.Kind) -> TLSError {
        let text = "\(error)"
        let parts = text.split(separator: "OPENSSL_internal:")
        guard parts.count > 1, let code = parts.last?.prefix(while: { $0 != " " && $0 != "]" }) else {
            return TLSError(kind, text)
        }
        let alerts = ["ALERT_BAD_CERTIFICATE", "ALERT_UNSUPPORTED_CERTIFICATE", "ALERT_CERTIFICATE_", "ALERT_UNKNOWN_CA"]
        return TLSError(
            kind, "\(code.lowercased().replacing("_", with: " ")) (\(code))",
            isCertificateAlert: alerts.contains { text.contains($0) })
    }
}
