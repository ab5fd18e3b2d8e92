/// A failure of TLS, the same for every provider.
package struct TLSError: Error, Equatable, CustomStringConvertible {
    package enum Kind: Sendable {
        /// The library rejects a certificate, a key or its own configuration.
        case setup
        case handshake
        /// An alert or an invalid record after the handshake.
        case record
        /// The connection ended without close_notify, so data may be missing.
        case truncated
    }

    package let kind: Kind
    /// The reason in the library's words, with its code.
    package let description: String
    /// Whether the other end rejected our certificate with an alert. A client learns this only after its own handshake.
    package let isCertificateAlert: Bool

    package init(_ kind: Kind, _ description: String, isCertificateAlert: Bool = false) {
        self.kind = kind
        self.description = description
        self.isCertificateAlert = isCertificateAlert
    }

    package static let closedDuringHandshake = TLSError(.handshake, "connection closed by the other end")
    package static let truncated = TLSError(.truncated, "connection closed without TLS close_notify")
}
