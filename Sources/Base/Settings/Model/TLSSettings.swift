import Support

/// The server's own certificate, and whose client certificates it accepts.
package struct ServerTLSSettings: Sendable, Equatable {
    /// PEM files; both or neither.
    package var certificate: String?
    /// The private key of `certificate`.
    package var key: String?
    /// PEM file; when set, clients may authenticate by a certificate it signed instead of a token.
    package var clientCA: String?
    package var rules = CertificateRules()
}

/// PEM files: the client's certificate and key, and the CA that signs the servers' certificates.
package struct ClientTLSSettings: Sendable, Equatable {
    package var certificate: String
    package var key: String
    package var ca: String
    package var rules = CertificateRules()
}

/// Which of a CA's certificates are accepted. A reload applies the rules to running sessions too.
package struct CertificateRules: Sendable, Equatable {
    /// The cluster names that a certificate may have; empty: those of this process's own certificate and of its CAs.
    package var clusters: [String] = []
    package var deniedNames: [NamePattern] = []
    package var deniedSerials: [CertificateSerial] = []

    package func addingDenials(of other: CertificateRules) -> CertificateRules {
        CertificateRules(
            clusters: clusters, deniedNames: deniedNames + other.deniedNames.filter { !deniedNames.contains($0) },
            deniedSerials: deniedSerials
                + Set(other.deniedSerials).subtracting(deniedSerials).sorted { $0.description < $1.description })
    }
}
