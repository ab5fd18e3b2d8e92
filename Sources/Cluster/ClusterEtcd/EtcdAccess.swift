import NIOSSL
import Settings
import StateFiles
import Support

/// `server.cluster.etcd` with the contents of its files, so that a reload notices a renewed certificate.
package struct EtcdAccess: Equatable, Sendable {
    let settings: EtcdSettings
    let password: Secret?
    private var authorities: [NIOSSLCertificate]?
    private var chain: [NIOSSLCertificate] = []
    private var key: NIOSSLPrivateKey?

    /// Nil if there is no etcd to connect to. A section that `engine` does not select is never a reason to fail.
    package static func load(_ cluster: ClusterSettings?, in environment: ConfigEnvironment) throws -> EtcdAccess? {
        guard let settings = cluster?.etcd, !settings.endpoints.isEmpty else { return nil }
        return cluster?.engine == .etcd ? try EtcdAccess(settings, environment) : try? EtcdAccess(settings, environment)
    }

    private init(_ settings: EtcdSettings, _ environment: ConfigEnvironment) throws {
        func read<Value>(_ key: String, _ path: String?, _ parse: ([UInt8]) throws -> Value) throws -> Value? {
            guard let path else { return nil }
            guard let value = try? parse(environment.files.read(path, limit: 1 << 20).bytes) else {
                throw StateProblem(
                    .damaged, at: path, "cannot be used as server.cluster.etcd.\(key)", hint: "name an unencrypted PEM file")
            }
            return value
        }
        self.settings = settings
        self.password = try settings.password?.read(in: environment)
        self.authorities = try read("ca", settings.ca, NIOSSLCertificate.fromPEMBytes)
        self.chain = try read("certificate", settings.certificate, NIOSSLCertificate.fromPEMBytes) ?? []
        self.key = try read("key", settings.key) { try NIOSSLPrivateKey(bytes: $0, format: .pem) }
        guard (try? NIOSSLContext(configuration: self.tls)) != nil else {
            throw StateProblem(
                .mismatch, at: "server.cluster.etcd.key", "does not belong to the certificate",
                hint: "name the key that was issued with it")
        }
    }

    var tls: TLSConfiguration {
        var tls = TLSConfiguration.makeClientConfiguration()
        tls.minimumTLSVersion = .tlsv12
        // Short, because process exit waits for it.
        tls.shutdownTimeout = .milliseconds(200)
        if let authorities = self.authorities { tls.trustRoots = .certificates(authorities) }
        tls.certificateChain = self.chain.map { .certificate($0) }
        tls.privateKey = self.key.map { .privateKey($0) }
        return tls
    }
}
