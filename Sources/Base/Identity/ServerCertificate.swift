import Crypto
import FoundationEssentials
import StateFiles
import SwiftASN1
import X509

/// A certificate that a server presents, with its private key.
package struct ServerCertificate: Sendable {
    /// The chain as PEM text, the leaf first.
    package let certificatePEM: String
    /// The private key as PEM text: a secret.
    package let keyPEM: String
    /// The leaf's complete encoding.
    package let leafDER: [UInt8]
    /// What clients pin and what proofs are bound to.
    package let fingerprint: CertificateFingerprint
    /// When the first certificate of the chain expires; nil if the leaf is self-signed, since its dates are never checked.
    package let expiry: CertificateExpiry?

    /// The leaf's identity, if it has a `gotunnel://` URI.
    package var identity: CertificateIdentity? { try? CertificateIdentity(leafDER: leafDER) }

    package static let certificateFile = "server.crt"
    package static let keyFile = "server.key"
    /// The validity of a self-signed certificate: ten years, because pins and proofs authenticate it, not its dates.
    package static let validDays = 3653

    /// The server's own self-signed certificate, made on the first start: ECDSA P-256, for the DNS name `name`.
    ///
    /// The key is written first, so a start that was interrupted between the two files finds the key and completes the pair.
    /// Whatever else is wrong with the files is an error, and nothing is overwritten: clients may have pinned the certificate.
    ///
    /// - Parameters:
    ///   - directory: the state directory; made with mode 0700 if it does not exist.
    ///   - name: the server's name (RFC 1123).
    ///   - now: the certificate is valid from a day before it.
    package static func loadOrCreate(
        directory: String, name: String, at now: Date
    ) throws(StateProblem) -> ServerCertificate {
        try HostName.check(name, what: "server name")
        try StateFile.makeDirectory(directory)
        if let pair = try loadOwn(directory: directory) { return pair }
        let certificatePath = "\(directory)/\(certificateFile)"
        let keyPath = "\(directory)/\(keyFile)"
        if let key = try StateFile.read(keyPath) {
            return try create(certificatePath, key: try selfSigningKey(key), name: name, now: now)
        }
        let key = P256.Signing.PrivateKey()
        try StateFile.write(Array("\(key.pemRepresentation)\n".utf8), to: keyPath, mode: 0o600)
        return try create(certificatePath, key: key, name: name, now: now)
    }

    /// Loads the pair that `loadOrCreate` made; nil if it is absent or incomplete. Writes nothing, but throws the errors that
    /// `loadOrCreate` would throw for the existing files.
    package static func loadOwn(directory: String) throws(StateProblem) -> ServerCertificate? {
        let keyPath = "\(directory)/\(keyFile)"
        let key = try StateFile.read(keyPath)
        guard let certificate = try StateFile.read("\(directory)/\(certificateFile)", as: .open) else {
            if let key { _ = try selfSigningKey(key) }
            return nil
        }
        guard let key else {
            throw StateProblem(
                .missing, at: keyPath, "is missing although \(certificateFile) exists",
                hint: "restore it, or remove \(certificateFile) for a new pair (clients that pin the old one need the new pin)")
        }
        return try ServerCertificate(certificate: certificate, key: key)
    }

    /// A certificate and key that the configuration names (`tls.certificate`, `tls.key`).
    ///
    /// - Parameter credentials: `$CREDENTIALS_DIRECTORY`, inside which a key may have any mode.
    package static func load(
        certificate certificatePath: String, key keyPath: String, credentials: String? = nil
    ) throws(StateProblem) -> ServerCertificate {
        let hint = "correct the path in the configuration"
        guard let certificate = try StateFile.read(certificatePath, as: .open) else {
            throw StateProblem(.missing, at: certificatePath, "does not exist", hint: hint)
        }
        guard let key = try StateFile.read(keyPath, as: .secret(exempt: credentials)) else {
            throw StateProblem(.missing, at: keyPath, "does not exist", hint: hint)
        }
        return try ServerCertificate(certificate: certificate, key: key)
    }

    private init(certificate: StateFile, key: StateFile) throws(StateProblem) {
        let chain = try PEMText.certificates(certificate.text, place: certificate.path)
        let privateKey = try PEMText.privateKey(key.text, place: key.path)
        guard let leaf = chain.first, let der = try? PEMText.der(leaf) else {
            throw StateProblem(.damaged, at: certificate.path, "cannot be re-encoded", hint: "restore it")
        }
        guard leaf.publicKey == privateKey.publicKey else {
            throw StateProblem(
                .mismatch, at: key.path, "does not match the certificate in \(certificate.path)",
                hint: "restore the file that was changed, or remove both for a new pair")
        }
        certificatePEM = certificate.text
        keyPEM = key.text
        leafDER = der
        fingerprint = CertificateFingerprint(ofDER: der)
        expiry =
            leaf.issuer == leaf.subject
            ? nil
            : CertificateExpiry(
                .own, file: certificate.path, date: chain.reduce(leaf.notValidAfter) { min($0, $1.notValidAfter) })
    }

    private static func selfSigningKey(_ file: StateFile) throws(StateProblem) -> P256.Signing.PrivateKey {
        guard let key = try? P256.Signing.PrivateKey(pemRepresentation: file.text) else {
            throw StateProblem(
                .damaged, at: file.path, "is not an ECDSA P-256 key in PEM form",
                hint: "restore it, or remove it for a new pair (clients that pin the old certificate need the new pin)")
        }
        return key
    }

    /// A self-signed certificate that is never stored, for a listener that nobody pins.
    package static func ephemeral(name: String) throws(StateProblem) -> ServerCertificate {
        try selfSigned(certificateFile, key: P256.Signing.PrivateKey(), name: name, now: Date())
    }

    private static func create(
        _ path: String, key: P256.Signing.PrivateKey, name: String, now: Date
    ) throws(StateProblem) -> ServerCertificate {
        let certificate: ServerCertificate = try selfSigned(path, key: key, name: name, now: now)
        try StateFile.write(Array(certificate.certificatePEM.utf8), to: path, mode: 0o644)
        return certificate
    }

    private static func selfSigned(
        _ path: String, key: P256.Signing.PrivateKey, name: String, now: Date
    ) throws(StateProblem) -> ServerCertificate {
        let template = CertificateTemplate(
            commonName: name, use: .leaf([.serverAuth]), alternativeNames: [.dnsName(name)], validDays: validDays)
        let pem: String
        do {
            pem = try PEMText.text(
                template.sign(publicKey: key.publicKey, issuer: nil, issuerKey: Certificate.PrivateKey(key), at: now))
        } catch {
            throw StateProblem(.damaged, at: path, "cannot be created (\(error))", hint: "report this as a bug")
        }
        let keyPath = path.dropLast(certificateFile.count) + keyFile
        return try ServerCertificate(
            certificate: StateFile(path: path, bytes: Array(pem.utf8)),
            key: StateFile(path: String(keyPath), bytes: Array("\(key.pemRepresentation)\n".utf8)))
    }
}

extension ServerCertificate: CustomStringConvertible, CustomDebugStringConvertible, CustomReflectable {
    package var description: String { "<certificate sha256:\(fingerprint)>" }
    package var debugDescription: String { description }
    /// Keeps the private key out of `dump` and of test reports.
    package var customMirror: Mirror { Mirror(self, children: ["fingerprint": fingerprint]) }
}
