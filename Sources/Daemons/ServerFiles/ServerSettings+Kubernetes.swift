import Daemon
import Identity
import Kubernetes
import Settings
import TLSProviders
import TunnelTransport

/// The files that `server.egress` and `server.kubernetes` name. Each function throws if they are invalid, and starts nothing.
extension ServerSettings {
    /// Nil unless egress listens on TCP.
    package func egressTLS(in configEnvironment: ConfigEnvironment) throws -> EgressTLS? {
        guard let listeners = self.egress?.listeners, listeners.address != nil, let files = listeners.tls,
            let certificate = files.certificate, let key = files.key, let authority = files.clientCA
        else { return nil }
        return try StartupError.naming("server.egress.tls") {
            let credentials: String? = configEnvironment.credentialsDirectory
            return try EgressTLS(
                try ServerCertificate.load(certificate: certificate, key: key, credentials: credentials),
                clientCA: try configEnvironment.files.read(authority, limit: 1 << 20).bytes, library: self.tlsProvider.library)
        }
    }

    /// Nil without Kubernetes.
    package func kubernetesWatcher(in configEnvironment: ConfigEnvironment) throws -> KubernetesWatcher? {
        guard let kubernetes = self.kubernetes else { return nil }
        return try StartupError.naming("server.kubernetes.kubeconfig") {
            try KubernetesWatcher(kubeconfig: kubernetes.kubeconfig, files: configEnvironment.files)
        }
    }
}
