import NIOCore
import NIOSSL
import Support
import TunnelWire

/// Describes connection errors for operators; the libraries' own descriptions are meant for developers.
enum LinkError {
    static func text(_ error: any Error) -> String {
        switch error {
        case let error as IOError: error.localizedText
        case NIOSSLError.uncleanShutdown: "connection closed without TLS close_notify"
        case ChannelError.eof, ChannelError.inputClosed: "connection closed by the other end"
        case ChannelError.alreadyClosed, ChannelError.ioOnClosedChannel: "the connection was closed"
        case let error as BoringSSLError: "TLS error: \(self.reason(of: error))"
        case NIOSSLError.handshakeFailed(let cause): self.reason(of: cause)
        default: PrintableText.clean(String(describing: error), limit: 120)
        }
    }

    /// BoringSSL's reason in words and as its code, without the path of its source file that its description ends in.
    private static func reason(of error: BoringSSLError) -> String {
        if error == .sslError([.eofDuringHandshake]) { return "connection closed by the other end" }
        let parts = "\(error)".split(separator: "OPENSSL_internal:")
        guard parts.count > 1, let code = parts.last?.prefix(while: { $0 != " " && $0 != "]" }) else {
            return PrintableText.clean("\(error)", limit: 120)
        }
        return "\(code.lowercased().replacing("_", with: " ")) (\(code))"
    }

    /// Whether the other end rejected our certificate with a TLS alert (42 to 48 and 116 of RFC 8446, section 6.2). The library
    /// distinguishes alerts only by their text.
    static func refusesCertificate(_ error: any Error) -> Bool {
        let text = String(describing: error).uppercased()
        return ["ALERT_BAD_CERTIFICATE", "ALERT_UNSUPPORTED_CERTIFICATE", "ALERT_CERTIFICATE_", "ALERT_UNKNOWN_CA"]
            .contains { text.contains($0) }
    }
}
