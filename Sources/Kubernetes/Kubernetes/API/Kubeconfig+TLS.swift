import Addresses
import NIOCore
import NIOSSL
import Settings

extension Kubeconfig {
    package static func load(path: String, files: any FileAccess) throws(Invalid) -> Kubeconfig {
        try Self.load(path: path, files: files) { (try? NIOSSLContext(configuration: $0.tls())) != nil }
    }

    /// Returns it for the same apiserver at another address. Every apiserver's certificate has the name `kubernetes`.
    func moved(to address: HostPort) -> Kubeconfig {
        guard address != self.server else { return self }
        var moved: Kubeconfig = self
        moved.server = address
        moved.serverName = self.serverName ?? "kubernetes"
        return moved
    }

    func tls() throws -> TLSConfiguration {
        var tls = TLSConfiguration.makeClientConfiguration()
        tls.minimumTLSVersion = .tlsv12
        // Short, because process exit waits for it.
        tls.shutdownTimeout = .milliseconds(200)
        if let authority { tls.trustRoots = .certificates(try NIOSSLCertificate.trustAnchors(inPEM: authority)) }
        if let certificate, let key {
            tls.certificateChain = try NIOSSLCertificate.fromPEMBytes(certificate).map { .certificate($0) }
            tls.privateKey = .privateKey(try NIOSSLPrivateKey(bytes: Array(key.reveal().utf8), format: .pem))
        }
        return tls
    }
}
