import Crypto
import FoundationEssentials
import Support

/// SHA-256 of a certificate's DER encoding, used for pins and in the handshake transcript.
package struct CertificateFingerprint: Sendable, Hashable, CustomStringConvertible {
    /// 32 bytes.
    package let bytes: [UInt8]

    /// The fingerprint of the certificate whose complete DER encoding is `der`.
    package init(ofDER der: some Sequence<UInt8>) {
        bytes = Array(SHA256.hash(data: Array(der)))
    }

    /// Reads a pin as `server_pins` holds it and as `openssl x509 -fingerprint -sha256` prints it: 64 hex digits in either case,
    /// with or without colons between bytes, with or without `sha256:` before them.
    package init(_ text: String) throws(PinError) {
        var digits = Substring(text)
        if digits.lowercased().hasPrefix("sha256:") { digits = digits.dropFirst("sha256:".count) }
        if digits.contains(":") {
            let pairs = digits.split(separator: ":", omittingEmptySubsequences: false)
            guard pairs.allSatisfy({ $0.utf8.count == 2 }) else { throw PinError(text) }
            digits = Substring(pairs.joined())
        }
        guard digits.utf8.count == 64, let bytes = Hex.bytes(digits) else { throw PinError(text) }
        self.bytes = bytes
    }

    /// 64 lower-case hex digits.
    package var description: String { Hex.text(bytes) }

    /// The text is not a valid fingerprint.
    package struct PinError: Error, Equatable, CustomStringConvertible {
        /// Printable.
        package let text: String

        init(_ text: String) { self.text = PrintableText.clean(text, limit: 100) }

        package var description: String {
            "\"\(text)\" is not the SHA-256 of a certificate: expected 64 hex digits, as gotunnel-server logs them at startup"
        }
    }
}

/// The server certificates that a client accepts.
package struct CertificatePins: Sendable, Equatable {
    package let fingerprints: Set<CertificateFingerprint>

    package init(_ fingerprints: some Sequence<CertificateFingerprint>) { self.fingerprints = Set(fingerprints) }

    /// Whether the certificate is accepted. Without pins, any is.
    package func accept(_ fingerprint: CertificateFingerprint) -> Bool {
        fingerprints.isEmpty || fingerprints.contains(fingerprint)
    }
}
