import Identity
import NIOCore
import Synchronization
import TLSAPI

/// Mutual TLS for the egress listener. It uses the Kubernetes cluster's certificates, not the tunnel's, and standard
/// verification.
package final class EgressTLS: Sendable {
    private let factory: Mutex<any TLSHandlerFactory>

    /// - Parameter clientCA: PEM.
    package init(_ certificate: ServerCertificate, clientCA: [UInt8], library: any TLSProvider) throws {
        let role = TLSRole.server(TLSIdentity(certificate), clientCertificate: .required(authorities: clientCA))
        self.factory = Mutex(try library.makeFactory(for: role, applicationProtocol: nil))
    }

    /// New connections use the certificates of `other`.
    package func replace(with other: EgressTLS) {
        let factory = other.factory.withLock { $0 }
        self.factory.withLock { $0 = factory }
    }

    func addHandlers(to pipeline: ChannelPipeline.SynchronousOperations) throws {
        try self.factory.withLock { $0 }.addHandlers(to: pipeline, serverName: nil, verifier: nil)
    }
}
