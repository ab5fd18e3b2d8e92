import AsyncHTTPClient
import FoundationEssentials
import Glibc
import NIOCore
import NIOPosix
import NIOSSL
import Support

/// Why etcd cannot be used, as a short phrase for `status` and the log.
struct EtcdError: Error, Equatable, CustomStringConvertible {
    let description: String

    init(_ description: String) { self.description = description }

    /// What etcd has answered.
    init(message: String) {
        let known = Self.explanations.first { message.contains($0.message) }
        self.init(known?.explanation ?? PrintableText.clean(message))
    }

    init(status: UInt, body: Data) {
        let decoder = JSONDecoder()
        let message =
            ((try? decoder.decode(Gateway.Failure.self, from: body))
            ?? (try? decoder.decode(Gateway.Streamed<Gateway.Header>.self, from: body))?.error)?.message
        if message == nil, status == 404 {
            self.init("it has no JSON gateway: start etcd with --enable-grpc-gateway")
        } else {
            self.init(message: message ?? "HTTP \(status): \(String(decoding: body.prefix(200), as: UTF8.self))")
        }
    }

    init(_ error: any Error) {
        switch error {
        case let error as EtcdError: self = error
        case let error as NIOConnectionError:
            self = error.connectionErrors.first.map { EtcdError($0.error) } ?? EtcdError("the host name cannot be resolved")
        case let error as IOError: self.init(String(cString: strerror(error.errnoCode)).lowercased())
        case let error as HTTPClientError where [.deadlineExceeded, .connectTimeout, .tlsHandshakeTimeout].contains(error):
            self.init("no answer in time")
        case let error as HTTPClientError where error == .remoteConnectionClosed: self.init("the connection was closed")
        case NIOSSLError.uncleanShutdown: self.init("the connection was closed")
        case is DecodingError: self.init("the answer is not etcd's")
        case is NIOSSLError, is NIOSSLExtraError, is BoringSSLError: self.init(Self.describeTLS("\(error)"))
        default: self.init(PrintableText.clean("\(error)"))
        }
    }

    private static func describeTLS(_ text: String) -> String {
        if text.contains("CERTIFICATE_VERIFY_FAILED") { return "its certificate is not signed by server.cluster.etcd.ca" }
        if text.contains("failedToValidateHostname") { return "its certificate is not valid for this host" }
        if text.contains("_ALERT_") { return "it refuses the TLS handshake: check server.cluster.etcd.certificate" }
        return "TLS failed: \(PrintableText.clean(text))"
    }

    static let unauthenticated = EtcdError("it requires authentication: set server.cluster.etcd.user and password_file")
    static let leaseNotFound = EtcdError("the lease has expired")

    /// The gateway is a gRPC client of its own etcd.
    private static let gatewayCertificate =
        "its JSON gateway cannot connect to etcd itself: check that the certificate in its --cert-file has the key usage clientAuth"

    private static let explanations: [(message: String, explanation: String)] = [
        ("user name is empty", Self.unauthenticated.description),
        ("invalid auth token", Self.unauthenticated.description),
        ("revision of auth store is old", Self.unauthenticated.description),
        ("requested lease not found", Self.leaseNotFound.description),
        ("CommonName of client", "with authentication on, it refuses a certificate with a common name (CN): issue one without"),
        ("invalid user ID or password", "it refuses server.cluster.etcd.user or its password"),
        ("permission denied", "permission denied: grant the user's role readwrite on the prefix"),
        ("tls: bad certificate", Self.gatewayCertificate),
        ("connection closed", Self.gatewayCertificate),
        ("error reading server preface", Self.gatewayCertificate),
        ("no leader", "it has no quorum"),
    ]
}
