import Identity
import NIOSSL
import Synchronization

/// Mutual TLS for the egress listener. It uses the Kubernetes cluster's certificates, not the tunnel's, and standard
/// verification.
package final class EgressTLS: Sendable {
    private let context: Mutex<NIOSSLContext>

    /// - Parameter clientCA: PEM.
    package init(_ certificate: ServerCertificate, clientCA: [UInt8]) throws {
        var configuration = TLSConfiguration.makeServerConfigurationWithMTLS(
            certificateChain: try NIOSSLCertificate.fromPEMBytes(Array(certificate.certificatePEM.utf8)).map { .certificate($0) },
            privateKey: .privateKey(try NIOSSLPrivateKey(bytes: Array(certificate.keyPEM.utf8), format: .pem)),
            trustRoots: .certificates(try NIOSSLCertificate.fromPEMBytes(clientCA)))
        configuration.minimumTLSVersion = .tlsv13
        self.context = Mutex(try NIOSSLContext(configuration: configuration))
    }

    /// New connections use the certificates of `other`.
    package func replace(with other: EgressTLS) {
        let context = other.context.withLock { $0 }
        self.context.withLock { $0 = context }
    }

    func handler() -> NIOSSLServerHandler { NIOSSLServerHandler(context: self.context.withLock { $0 }) }
}
