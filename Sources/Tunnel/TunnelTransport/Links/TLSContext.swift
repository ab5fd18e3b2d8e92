import Addresses
import Foundation
import Identity
import NIOConcurrencyHelpers
import NIOCore
import TLSAPI

/// TLS for links, with any provider: ALPN `gotunnel/1`, and our own verification of certificates. A dialer never resumes a TLS
/// session, because the proofs are bound to the acceptor's certificate, which only a full handshake presents.
package struct TLSContext: Sendable {
    package static let applicationProtocol = "gotunnel/1"

    /// Appends handlers that encrypt a connection, verify that it is to this host, and fire `TLSUserEvent.handshakeCompleted`.
    package typealias ProxyTLS = @Sendable (ChannelPipeline.SynchronousOperations, Addresses.Host) throws -> Void

    /// For `https://` proxies. It is ordinary HTTPS, which the providers of links do not offer.
    package var proxyTLS: ProxyTLS?
    private let factory: any TLSHandlerFactory
    let trust: CertificateTrust?
    /// The roles that the other end's certificate may have.
    private let roles: [CertificateRole]

    /// With `trust`, a dialer's certificate is verified against it; a dialer without one may still authenticate with a token.
    /// - Parameter acceptsPeers: also accept server certificates. The handshake checks that each is used in its own role.
    package init(
        accepting certificate: ServerCertificate, trust: CertificateTrust?, acceptsPeers: Bool, library: any TLSProvider
    ) throws {
        let role = TLSRole.server(TLSIdentity(certificate), clientCertificate: trust == nil ? .notRequested : .optional)
        self.factory = try library.makeFactory(for: role, applicationProtocol: Self.applicationProtocol)
        self.trust = trust
        self.roles = acceptsPeers ? [.client, .server] : [.client]
    }

    /// The server's certificate needs no CA, because the proofs are bound to it. With `trust` it must also be a server
    /// certificate from those CAs. `certificate` is this end's own, if any.
    package init(dialing certificate: ServerCertificate?, trust: CertificateTrust?, library: any TLSProvider) throws {
        let role = TLSRole.client(certificate.map(TLSIdentity.init))
        self.factory = try library.makeFactory(for: role, applicationProtocol: Self.applicationProtocol)
        self.trust = trust
        self.roles = [.server]
    }

    func addAcceptor(to pipeline: ChannelPipeline.SynchronousOperations, seen: SeenCertificate) throws {
        try self.factory.addHandlers(to: pipeline, serverName: nil) { chain, verdict in
            self.verify(chain, of: .dialer, seen: seen, verdict)
        }
    }

    func addDialer(to pipeline: ChannelPipeline.SynchronousOperations, names: DialerNames, seen: SeenCertificate) throws {
        try self.factory.addHandlers(to: pipeline, serverName: names.serverName, extraProtocol: names.hint?.protocolName) {
            chain, verdict in
            guard let leaf = chain.first else { return verdict.succeed(false) }
            seen.set(leaf: leaf)
            self.verify(chain, of: .acceptor, seen: seen, verdict)
        }
    }

    /// Checks the signatures off the event loop. Without a trust the chain proves no identity, and the proofs authenticate.
    private func verify(_ chain: [[UInt8]], of side: HandshakeSide, seen: SeenCertificate, _ verdict: EventLoopPromise<Bool>) {
        guard let trust = self.trust else {
            verdict.succeed(true)
            return
        }
        Task {
            do throws(CertificateRefusal) {
                seen.set(verified: try await trust.verify(chain: chain, roles: self.roles, side: side, at: Date()))
                verdict.succeed(true)
            } catch {
                seen.set(refusal: error)
                verdict.succeed(false)
            }
        }
    }
}

extension TLSIdentity {
    init(_ certificate: ServerCertificate) { self.init(chainPEM: certificate.certificatePEM, keyPEM: certificate.keyPEM) }
}

/// What the other end presented in the TLS handshake of one connection.
final class SeenCertificate: Sendable {
    struct Content: Sendable {
        /// In DER.
        var leaf: [UInt8]?
        var verified: VerifiedCertificate?
        var refusal: CertificateRefusal?

        var fingerprint: CertificateFingerprint? { self.leaf.map { CertificateFingerprint(ofDER: $0) } }
        var identity: CertificateIdentity? { self.verified?.identity }
    }

    private let content = NIOLockedValueBox(Content())

    var value: Content { self.content.withLockedValue { $0 } }

    func set(leaf: [UInt8]) { self.content.withLockedValue { $0.leaf = leaf } }
    func set(verified: VerifiedCertificate) { self.content.withLockedValue { $0.verified = verified } }
    func set(refusal: CertificateRefusal) { self.content.withLockedValue { $0.refusal = refusal } }
}
