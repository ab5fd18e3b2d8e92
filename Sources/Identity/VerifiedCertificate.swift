import FoundationEssentials
import X509

/// A chain that the other end of a link showed and that was accepted. A session keeps it, to be verified again after a reload.
package struct VerifiedCertificate: Sendable, Equatable {
    package let identity: CertificateIdentity
    /// Of the leaf, as `deny_serials` takes it.
    package let serial: String
    /// The trust that accepted it.
    package let trust: CertificateTrust.Version
    let chain: [[UInt8]]
    let side: HandshakeSide
    let verifiedAt: Date
}

extension Certificate {
    /// Lower-case hex digits without leading zeros.
    var serialText: String {
        let digits = Hex.text(serialNumber.bytes).drop { $0 == "0" }
        return digits.isEmpty ? "0" : String(digits)
    }
}
