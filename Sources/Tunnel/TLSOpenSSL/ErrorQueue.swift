import COpenSSL
import TLSAPI

/// OpenSSL's queue of errors. There is one per thread, shared by all connections of an event loop, and an entry left in it
/// would make the next call of another connection look failed (SSL_get_error(3)).
enum ErrorQueue {
    private static let certificateAlerts = [
        SSL_R_SSLV3_ALERT_BAD_CERTIFICATE, SSL_R_SSLV3_ALERT_UNSUPPORTED_CERTIFICATE, SSL_R_SSLV3_ALERT_CERTIFICATE_REVOKED,
        SSL_R_SSLV3_ALERT_CERTIFICATE_EXPIRED, SSL_R_SSLV3_ALERT_CERTIFICATE_UNKNOWN, SSL_R_TLSV1_ALERT_UNKNOWN_CA,
        SSL_R_TLSV13_ALERT_CERTIFICATE_REQUIRED,
    ]

    /// Call before an operation whose failure will be examined. Looking is much cheaper than clearing.
    static func clear() {
        if ERR_peek_error() != 0 { ERR_clear_error() }
    }

    /// Empties the queue into one error. It lists the reasons, the earliest first, and that one's code for `openssl errstr`.
    static func drain(as kind: TLSError.Kind, prefix: String = "", detail: String? = nil) -> TLSError {
        let codes = Array(sequence(state: ()) { _ in Self.pop() })
        var reasons: [String] = []
        for reason in codes.compactMap({ ERR_reason_error_string($0) }).map(String.init(cString:)) where !reasons.contains(reason)
        {
            reasons.append(reason)
        }
        if let detail { reasons.append(detail) }
        let text = reasons.isEmpty ? "no reason given" : reasons.joined(separator: ": ")
        let code = codes.first.map { " (OpenSSL error \(Self.hex($0)))" } ?? ""
        let isAlert = codes.contains { ERR_GET_LIB($0) == ERR_LIB_SSL && Self.certificateAlerts.contains(ERR_GET_REASON($0)) }
        return TLSError(kind, prefix + text + code, isCertificateAlert: isAlert)
    }

    /// Throws the queued errors unless a step of the setup succeeded.
    static func require(_ succeeded: Bool, to step: String) throws(TLSError) {
        guard succeeded else { throw self.failure(to: step) }
    }

    static func failure(to step: String) -> TLSError { self.drain(as: .setup, prefix: "OpenSSL cannot \(step): ") }

    private static func pop() -> UInt? {
        let code = ERR_get_error()
        return code == 0 ? nil : code
    }

    private static func hex(_ code: UInt) -> String {
        let digits = String(code, radix: 16, uppercase: true)
        return String(repeating: "0", count: max(0, 8 - digits.count)) + digits
    }
}
