import COpenSSL
import NIOCore
import TLSAPI

/// TLS by the system's libssl, under the policy of its `openssl.cnf`.
package struct OpenSSLProvider: TLSProvider {
    package init() {}

    /// Of the library that is loaded, not of the headers that the program was built with.
    package var version: String { "OpenSSL \(String(cString: OpenSSL_version(OPENSSL_FULL_VERSION_STRING)))" }

    package func makeFactory(for role: TLSRole, applicationProtocol: String?) throws -> any TLSHandlerFactory {
        Factory(context: try OpenSSLContext(role: role, applicationProtocol: applicationProtocol))
    }
}

private struct Factory: TLSHandlerFactory {
    let context: OpenSSLContext

    func addHandlers(
        to pipeline: ChannelPipeline.SynchronousOperations, serverName: String?, extraProtocol: String?,
        verifier: TLSChainVerifier?
    ) throws {
        let connection = try OpenSSLConnection(context: self.context, serverName: serverName)
        if let extraProtocol { try connection.offer(extraProtocol) }
        try pipeline.addHandler(OpenSSLHandler(connection, verifier: verifier), name: TLSPipeline.handlerName)
    }
}
