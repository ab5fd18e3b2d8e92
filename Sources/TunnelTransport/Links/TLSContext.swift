import Foundation
import Identity
import NIOConcurrencyHelpers
import NIOCore
import NIOSSL

/// TLS for links: version 1.3 only, ALPN `gotunnel/1`, no early data. A dialer never resumes a TLS session, because the proofs
/// are bound to the acceptor's certificate, which only a full handshake presents.
///
/// This is the seam to the TLS library: another provider replaces this file and the handlers it creates.
package struct TLSContext: Sendable {
    package static let applicationProtocol = "gotunnel/1"

    private let context: NIOSSLContext
    let trust: CertificateTrust?
    /// Whether a dialer may present a server certificate.
    private let acceptsPeers: Bool

    /// With `trust`, a dialer's certificate is verified against it; a dialer without one may still authenticate with a token.
    /// - Parameter acceptsPeers: also accept server certificates. The handshake checks that each is used in its own role.
    package static func acceptor(
        _ certificate: ServerCertificate, trust: CertificateTrust?, acceptsPeers: Bool = false
    ) throws -> TLSContext {
        var configuration = TLSConfiguration.makeServerConfiguration(
            certificateChain: try chain(certificate.certificatePEM), privateKey: try key(certificate.keyPEM))
        configuration.certificateVerification = trust == nil ? .none : .optionalVerification
        return try TLSContext(configuration, trust: trust, acceptsPeers: acceptsPeers)
    }

    /// The server's certificate needs no CA, because the proofs are bound to it. With `trust` it must also be a server
    /// certificate from those CAs. `certificate` is this end's own, if any.
    package static func dialer(certificate: ServerCertificate? = nil, trust: CertificateTrust? = nil) throws -> TLSContext {
        var configuration = TLSConfiguration.makeClientConfiguration()
        // Full verification would check host names and public CAs; the callback in `dialerHandler` replaces it.
        configuration.certificateVerification = .noHostnameVerification
        if let certificate {
            configuration.certificateChain = try Self.chain(certificate.certificatePEM)
            configuration.privateKey = try Self.key(certificate.keyPEM)
        }
        return try TLSContext(configuration, trust: trust)
    }

    private init(_ configuration: TLSConfiguration, trust: CertificateTrust?, acceptsPeers: Bool = false) throws {
        var configuration = configuration
        configuration.minimumTLSVersion = .tlsv13
        // Our own callback verifies chains, so loading the system's CAs would only waste time and memory.
        configuration.trustRoots = .certificates([])
        configuration.applicationProtocols = [Self.applicationProtocol]
        // BoringSSL signs with Ed25519 and P-521 keys, but by default accepts neither from the other end.
        configuration.verifySignatureAlgorithms = [
            .ecdsaSecp256R1Sha256, .ecdsaSecp384R1Sha384, .ecdsaSecp521R1Sha512, .ed25519, .rsaPssRsaeSha256, .rsaPssRsaeSha384,
            .rsaPssRsaeSha512, .rsaPkcs1Sha256, .rsaPkcs1Sha384, .rsaPkcs1Sha512,
        ]
        self.context = try NIOSSLContext(configuration: configuration)
        self.trust = trust
        self.acceptsPeers = acceptsPeers
    }

    private static func chain(_ pem: String) throws -> [NIOSSLCertificateSource] {
        try NIOSSLCertificate.fromPEMBytes(Array(pem.utf8)).map { .certificate($0) }
    }

    private static func key(_ pem: String) throws -> NIOSSLPrivateKeySource {
        .privateKey(try NIOSSLPrivateKey(bytes: Array(pem.utf8), format: .pem))
    }

    func acceptorHandler(seen: SeenCertificate) -> NIOSSLServerHandler {
        guard let trust = self.trust else { return NIOSSLServerHandler(context: self.context) }
        let roles: [CertificateRole] = self.acceptsPeers ? [.client, .server] : [.client]
        return NIOSSLServerHandler(
            context: self.context,
            customVerificationCallback: { chain, promise in
                Self.verify(chain, trust, roles: roles, side: .dialer, seen: seen, promise)
            })
    }

    func dialerHandler(hostName: String, seen: SeenCertificate) throws -> NIOSSLClientHandler {
        let trust = self.trust
        return try NIOSSLClientHandler(
            context: self.context, serverHostname: hostName,
            customVerificationCallback: { chain, promise in
                guard let leaf = chain.first, let der = try? leaf.toDERBytes() else { return promise.succeed(.failed) }
                seen.set(fingerprint: CertificateFingerprint(ofDER: der))
                guard let trust else { return promise.succeed(.certificateVerified) }
                Self.verify(chain, trust, roles: [.server], side: .acceptor, seen: seen, promise)
            })
    }

    private static func verify(
        _ chain: [NIOSSLCertificate], _ trust: CertificateTrust, roles: [CertificateRole], side: HandshakeSide,
        seen: SeenCertificate, _ promise: EventLoopPromise<NIOSSLVerificationResult>
    ) {
        let encodings = chain.prefix(CertificateTrust.maximumChainLength + 1).compactMap { try? $0.toDERBytes() }
        Task {
            do throws(CertificateRefusal) {
                seen.set(verified: try await trust.verify(chain: encodings, roles: roles, side: side, at: Date()))
                promise.succeed(.certificateVerified)
            } catch {
                seen.set(refusal: error)
                promise.succeed(.failed)
            }
        }
    }
}

/// What the other end presented in the TLS handshake of one connection.
final class SeenCertificate: Sendable {
    struct Content: Sendable {
        var fingerprint: CertificateFingerprint?
        var verified: VerifiedCertificate?
        var refusal: CertificateRefusal?

        var identity: CertificateIdentity? { self.verified?.identity }
    }

    private let content = NIOLockedValueBox(Content())

    var value: Content { self.content.withLockedValue { $0 } }

    func set(fingerprint: CertificateFingerprint) { self.content.withLockedValue { $0.fingerprint = fingerprint } }
    func set(verified: VerifiedCertificate) { self.content.withLockedValue { $0.verified = verified } }
    func set(refusal: CertificateRefusal) { self.content.withLockedValue { $0.refusal = refusal } }
}
