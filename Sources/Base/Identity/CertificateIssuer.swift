import Support
import X509

/// Names who has signed a certificate, for a message. Nothing about it has been verified.
package enum CertificateIssuer {
    /// Returns quoted text that is safe to print; nil if the certificate cannot be read.
    package static func name(ofDER der: [UInt8]) -> String? {
        guard let certificate = try? Certificate(derEncoded: der) else { return nil }
        return "\"\(PrintableText.clean("\(certificate.issuer)", limit: 120))\""
    }
}
