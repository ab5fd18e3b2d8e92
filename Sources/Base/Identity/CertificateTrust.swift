import Crypto
import FoundationEssentials
import StateFiles
import Support
@_spi(FixedExpiryValidationTime) import X509

/// The CAs that a process trusts, and the verification of the chains that peers present.
package struct CertificateTrust: Sendable {
    /// A longer chain is rejected before parsing.
    package static let maximumChainLength = 8
    /// A longer certificate is rejected before parsing. In bytes of DER.
    package static let maximumCertificateLength = 16 * 1024

    /// Which of the certificates signed by the CAs are accepted.
    package struct Rules: Sendable {
        /// The accepted cluster names. If empty, they are derived from the CAs and this process's own certificate.
        package var clusters: [String]
        package var deniedNames: [NamePattern]
        /// Lower-case hex digits without leading zeros. Not fingerprints: the holder of a certificate can change its ECDSA
        /// signature, and with it the fingerprint, and it stays valid.
        package var deniedSerials: Set<String>

        package init(clusters: [String] = [], deniedNames: [NamePattern] = [], deniedSerials: Set<String> = []) {
            self.clusters = clusters
            self.deniedNames = deniedNames
            self.deniedSerials = deniedSerials
        }
    }

    /// Equal for two trusts that accept the same certificates.
    package struct Version: Sendable, Equatable {
        /// The digest of the CA certificates alone.
        package let authorities: [UInt8]
        fileprivate let rules: [UInt8]
    }

    package let version: Version
    private let roots: CertificateStore
    /// Here an empty `clusters` accepts any.
    private let rules: Rules
    /// When the first of the CAs expires.
    package let expiry: CertificateExpiry

    /// - Parameters:
    ///   - pem: one or more CA certificates (`tls.client_ca`).
    ///   - place: where they came from, for messages.
    ///   - ownCluster: the cluster name in this process's own certificate.
    package init(pem: String, place: String, rules: Rules = Rules(), ownCluster: String? = nil) throws(StateProblem) {
        let certificates = try PEMText.certificates(pem, place: place)
        for certificate in certificates {
            guard case .isCertificateAuthority = try? certificate.extensions.basicConstraints else {
                throw StateProblem(
                    .damaged, at: place, "contains a certificate that is not a CA certificate",
                    hint: "use the ca.crt that `gotunnelctl pki init` made")
            }
        }
        var rules = rules
        // A CA made for another cluster was added on purpose, as during a rotation. One that names no cluster may be
        // company-wide.
        let named = certificates.map(CertificateAuthority.cluster(of:))
        if rules.clusters.isEmpty, ownCluster != nil || !named.contains(nil) {
            rules.clusters = ([ownCluster] + named).compactMap(\.self)
        }
        self.rules = rules
        let summary = "\(rules.clusters) \(rules.deniedNames.map(\.description)) \(rules.deniedSerials.sorted())"
        version = Version(
            authorities: Array(SHA256.hash(data: Array(pem.utf8))), rules: Array(SHA256.hash(data: Array(summary.utf8))))
        roots = CertificateStore(certificates)
        let end = certificates.reduce(certificates[0].notValidAfter) { min($0, $1.notValidAfter) }
        expiry = CertificateExpiry(.authority, file: place, date: end)
    }

    /// Verifies the chain that the end at `side` presented. It checks everything, so it can serve as a TLS library's verification
    /// callback.
    ///
    /// - Parameters:
    ///   - chain: DER encodings, the leaf first.
    ///   - roles: the roles that the leaf may have; not empty. An error names the first.
    ///   - side: the holder's end of the link: a dialer needs the extended key usage `clientAuth`, an acceptor `serverAuth`.
    ///   - now: the time at which validity is checked.
    package func verify(
        chain: [[UInt8]], roles: [CertificateRole], side: HandshakeSide, at now: Date
    ) async throws(CertificateRefusal) -> VerifiedCertificate {
        let certificates = try Self.parse(chain)
        guard let leaf = certificates.first else { throw .noCertificate }
        guard now <= leaf.notValidAfter else { throw .expired(leaf.notValidAfter) }
        guard now >= leaf.notValidBefore else { throw .notYetValid(leaf.notValidBefore) }
        var verifier = Verifier(rootCertificates: roots) {
            LinkCertificatePolicy(side: side, now: now)
            RFC5280Policy(fixedExpiryValidationTime: now)
        }
        let result = await verifier.validate(leaf: leaf, intermediates: CertificateStore(certificates.dropFirst()))
        if case .couldNotValidate(let failures) = result {
            let reason = failures.first.map { String(describing: $0.policyFailureReason) }
            throw .untrusted(PrintableText.clean(reason ?? "it is not signed by a trusted CA", limit: 120))
        }
        let identity: CertificateIdentity
        do { identity = try CertificateIdentity(leaf) } catch { throw .identity(error) }
        guard roles.contains(identity.role) else { throw .wrongRole(identity.role, needed: roles.first ?? .client) }
        guard rules.clusters.isEmpty || rules.clusters.contains(identity.cluster) else { throw .wrongCluster(identity.cluster) }
        if rules.deniedNames.contains(where: { $0.matches(identity.name) }) { throw .denied(identity.name, key: "deny_names") }
        if rules.deniedSerials.contains(leaf.serialText) { throw .denied(identity.name, key: "deny_serials") }
        return VerifiedCertificate(
            identity: identity, serial: leaf.serialText, trust: version, chain: chain, side: side, verifiedAt: now)
    }

    /// Why this trust rejects a certificate that an earlier one accepted; nil if it does not. Dates are checked as of the
    /// original verification: a link outlives its certificate, and an unrelated reload must not disconnect a worker.
    package func refusal(of certificate: VerifiedCertificate) async -> CertificateRefusal? {
        guard certificate.trust != version else { return nil }
        do {
            _ = try await verify(
                chain: certificate.chain, roles: [certificate.identity.role], side: certificate.side, at: certificate.verifiedAt)
            return nil
        } catch {
            return error
        }
    }

    private static func parse(_ chain: [[UInt8]]) throws(CertificateRefusal) -> [Certificate] {
        guard chain.count <= maximumChainLength else { throw .chainTooLong(chain.count) }
        var certificates: [Certificate] = []
        for (index, der) in chain.enumerated() {
            guard der.count <= maximumCertificateLength, let certificate = try? Certificate(derEncoded: der) else {
                throw .unreadable(index: index)
            }
            certificates.append(certificate)
        }
        return certificates
    }
}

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

/// Why a chain is rejected. Every description is one printable line.
package enum CertificateRefusal: Error, Equatable, CustomStringConvertible {
    case noCertificate
    case chainTooLong(Int)
    /// 0 is the leaf.
    case unreadable(index: Int)
    case expired(Date)
    case notYetValid(Date)
    /// Printable.
    case untrusted(String)
    case identity(CertificateIdentityError)
    case wrongRole(CertificateRole, needed: CertificateRole)
    case wrongCluster(String)
    /// The holder's name, and the configuration key that denies it.
    case denied(String, key: String)

    package var description: String {
        switch self {
        case .noCertificate: "no certificate was presented"
        case .chainTooLong(let count):
            "\(count) certificates were presented, at most \(CertificateTrust.maximumChainLength) are allowed"
        case .unreadable(let index): "certificate \(index) of the chain cannot be read"
        case .expired(let date):
            "the certificate expired on \(date.formatted(.iso8601)): issue another with `gotunnelctl pki issue`"
        case .notYetValid(let date): "the certificate is not valid before \(date.formatted(.iso8601)): compare the clocks"
        case .untrusted(let reason): "the certificate is not trusted: \(reason)"
        case .identity(let error): error.description
        case .wrongRole(let found, let needed): "expected a \(needed.rawValue) certificate, got a \(found.rawValue) certificate"
        case .wrongCluster(let found):
            "the certificate is for another cluster, \(HostName.quoted(found)): to accept it, list it in tls.cluster"
        case .denied(let name, let key): "the certificate of \(name) is denied by tls.\(key)"
        }
    }
}
