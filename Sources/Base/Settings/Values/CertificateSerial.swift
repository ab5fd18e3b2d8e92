/// The serial number of a certificate, as `openssl x509 -serial` prints it.
package struct CertificateSerial: Sendable, Hashable, CustomStringConvertible {
    /// Lower-case hex digits without leading zeros.
    package let description: String

    /// Hex digits, with or without colons. RFC 5280 allows 20 bytes, which also tells a serial from a SHA-256 fingerprint.
    package init?(_ text: String) {
        let digits = text.lowercased().trimmingPrefix("serial=").trimmingPrefix("0x").filter { $0 != ":" }
        let significant = digits.drop { $0 == "0" }
        guard !digits.isEmpty, significant.count <= 40, digits.allSatisfy({ $0.isASCII && $0.isHexDigit }) else { return nil }
        description = significant.isEmpty ? "0" : String(significant)
    }
}
