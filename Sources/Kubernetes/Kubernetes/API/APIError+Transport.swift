import AsyncHTTPClient
import Glibc
import NIOCore
import NIOPosix
import NIOSSL

extension APIError {
    /// Says in plain words why a request has failed. The libraries describe their errors by the names of types and system calls.
    init(describing error: any Error) {
        switch error {
        case let error as APIError: self = error
        case let error as IOError: self.init(String(cString: strerror(error.errnoCode)).lowercased())
        case let error as NIOConnectionError:
            self =
                error.connectionErrors.first.map { APIError(describing: $0.error) }
                ?? APIError("\(error.host) cannot be resolved")
        case let error as HTTPClientError
        where [.readTimeout, .connectTimeout, .deadlineExceeded, .tlsHandshakeTimeout, .getConnectionFromPoolTimeout].contains(
            error):
            self.init("no answer in time")
        case ChannelError.connectTimeout: self.init("no answer in time")
        case let error as HTTPClientError where error == .remoteConnectionClosed: self.init("connection closed")
        case NIOSSLError.uncleanShutdown: self.init("connection closed")
        // BoringSSL's reason has no type in NIOSSL.
        case NIOSSLError.handshakeFailed(let cause) where "\(cause)".contains("CERTIFICATE_VERIFY_FAILED"):
            self.init("its certificate has expired, or is not signed by the kubeconfig's certificate-authority")
        default: self.init("\(error)")
        }
    }
}
