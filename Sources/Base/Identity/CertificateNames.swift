import X509

/// The names in a certificate from any CA, not only gotunnel's.
package enum CertificateNames {
    /// The certificate's common names, then its DNS names; empty if it cannot be parsed.
    package static func of(_ der: [UInt8]) -> [String] {
        guard let certificate = try? Certificate(derEncoded: der) else { return [] }
        let common = certificate.subject.joined().filter { $0.type == .RDNAttributeType.commonName }.compactMap {
            String($0.value)
        }
        let alternatives = (try? certificate.extensions.subjectAlternativeNames) ?? SubjectAlternativeNames()
        return common + alternatives.compactMap { if case .dnsName(let name) = $0 { name } else { nil } }
    }
}
