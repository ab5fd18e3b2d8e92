import Crypto
import FoundationEssentials
import StateFiles
import SwiftASN1
import X509

/// A cluster's own certificate authority (CA), for links that authenticate with certificates instead of tokens.
package struct CertificateAuthority: Sendable {
    /// The CA certificate: `tls.client_ca` of the servers.
    package let certificatePEM: String
    /// The private key. Its holder can impersonate any client and any server.
    package let keyPEM: String
    package let cluster: String

    private let certificate: Certificate
    private let key: Certificate.PrivateKey

    /// The CA's validity: ten years.
    package static let validDays = 3653
    /// The default validity of issued certificates.
    package static let issuedDays = 825

    /// Creates a CA.
    ///
    /// - Parameters:
    ///   - cluster: the cluster's name (RFC 1123), which every issued certificate contains.
    ///   - now: the certificate is valid from a day earlier.
    package static func create(
        cluster: String, at now: Date, validDays: Int = CertificateAuthority.validDays
    ) throws(StateProblem) -> CertificateAuthority {
        try HostName.check(cluster, what: "cluster name")
        let key = P256.Signing.PrivateKey()
        // The cluster name goes into a subject alternative name, because it may be too long for the common name.
        let template = CertificateTemplate(
            commonName: "gotunnel CA \(cluster)", use: .authority,
            alternativeNames: [.uniformResourceIdentifier(authorityURI(cluster))], validDays: validDays)
        return try encoded(place: "the new CA") {
            let certificate = try template.sign(
                publicKey: key.publicKey, issuer: nil, issuerKey: Certificate.PrivateKey(key), at: now)
            return CertificateAuthority(
                certificatePEM: try PEMText.text(certificate), keyPEM: "\(key.pemRepresentation)\n", cluster: cluster,
                certificate: certificate, key: Certificate.PrivateKey(key))
        }
    }

    /// Loads a CA made by ``create(cluster:at:validDays:)``.
    ///
    /// - Parameter place: where both came from, for messages.
    package static func load(
        certificatePEM: String, keyPEM: String, place: String
    ) throws(StateProblem) -> CertificateAuthority {
        let certificate = try PEMText.certificates(certificatePEM, place: place)[0]
        let key = try PEMText.privateKey(keyPEM, place: place)
        guard certificate.publicKey == key.publicKey else {
            throw StateProblem(
                .mismatch, at: place, "has a key that does not match its certificate", hint: "restore both files")
        }
        guard let cluster = cluster(of: certificate) else {
            throw StateProblem(
                .damaged, at: place, "is not a gotunnel CA", hint: "create one with `gotunnelctl pki init`")
        }
        return CertificateAuthority(
            certificatePEM: certificatePEM, keyPEM: keyPEM, cluster: cluster, certificate: certificate, key: key)
    }

    /// Issues a new key and a certificate for `gotunnel://CLUSTER/ROLE/NAME`.
    ///
    /// A client certificate is for dialling; a server certificate is for accepting and, because servers dial each other, for
    /// dialling too. Neither outlives the CA.
    ///
    /// - Parameters:
    ///   - hostNames: additional DNS names and IP addresses.
    ///   - now: the certificate is valid from a day earlier.
    package func issue(
        role: CertificateRole, name: String, hostNames: [String] = [], at now: Date,
        validDays: Int = CertificateAuthority.issuedDays
    ) throws(StateProblem) -> IssuedCertificate {
        let identity = try CertificateIdentity(cluster: cluster, role: role, name: name)
        guard now < certificate.notValidAfter else {
            throw StateProblem(
                .expired, at: "the CA of \(cluster)", "expired on \(certificate.notValidAfter.formatted(.iso8601))",
                hint: "create a new one with `gotunnelctl pki init`")
        }
        var names: [GeneralName] = [.uniformResourceIdentifier(identity.description)]
        for hostName in hostNames { names.append(try CertificateTemplate.hostName(hostName)) }
        let template = CertificateTemplate(
            commonName: name, use: .leaf(role == .client ? [.clientAuth] : [.serverAuth, .clientAuth]),
            alternativeNames: names, validDays: validDays)
        let key = P256.Signing.PrivateKey()
        return try Self.encoded(place: identity.description) {
            let leaf = try template.sign(publicKey: key.publicKey, issuer: certificate, issuerKey: self.key, at: now)
            return IssuedCertificate(
                identity: identity, certificatePEM: try PEMText.text(leaf), keyPEM: "\(key.pemRepresentation)\n",
                leafDER: try PEMText.der(leaf), expires: leaf.notValidAfter, serial: leaf.serialText)
        }
    }

    private static func authorityURI(_ cluster: String) -> String { "gotunnel-ca://\(cluster)" }

    /// The cluster name of a CA made by `pki init`.
    static func cluster(of certificate: Certificate) -> String? {
        guard case .isCertificateAuthority = try? certificate.extensions.basicConstraints else { return nil }
        guard let names = try? certificate.extensions.subjectAlternativeNames else { return nil }
        for case .uniformResourceIdentifier(let uri) in names {
            let cluster = String(uri.dropFirst(authorityURI("").count))
            if uri == authorityURI(cluster), HostName.isValid(cluster) { return cluster }
        }
        return nil
    }

    private static func encoded<Value>(place: String, _ make: () throws -> Value) throws(StateProblem) -> Value {
        do {
            return try make()
        } catch {
            throw StateProblem(.damaged, at: place, "cannot be signed (\(error))", hint: "check the CA's files")
        }
    }
}

/// A certificate with its new key.
package struct IssuedCertificate: Sendable {
    package let identity: CertificateIdentity
    package let certificatePEM: String
    /// A secret.
    package let keyPEM: String
    package let leafDER: [UInt8]
    package let expires: Date
    package let serial: String
}

extension CertificateAuthority: CustomStringConvertible, CustomDebugStringConvertible, CustomReflectable {
    package var description: String { "<certificate authority of \(cluster)>" }
    package var debugDescription: String { description }
    package var customMirror: Mirror { Mirror(self, children: ["cluster": cluster]) }
}

extension IssuedCertificate: CustomStringConvertible, CustomDebugStringConvertible, CustomReflectable {
    package var description: String { "<certificate of \(identity)>" }
    package var debugDescription: String { description }
    package var customMirror: Mirror { Mirror(self, children: ["identity": identity]) }
}
