import FoundationEssentials
import X509

/// A chain that the other end of a link presented and that passed verification. A session keeps it, to verify it again after a
/// reload.
package struct VerifiedCertificate: Sendable, Equatable {
    package let identity: CertificateIdentity
    /// The leaf's serial number, in the format of `deny_serials`.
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
