import NIOCore

/// A TLS library. Every provider speaks TLS 1.3 only, sends no early data, and as a client never resumes a session.
package protocol TLSProvider: Sendable {
    /// The library's name and version, for display.
    var version: String { get }

    /// Parses the certificates and keys, once for any number of connections.
    /// - Parameter applicationProtocol: for ALPN. The handshake also completes if the other end does not select it.
    func makeFactory(for role: TLSRole, applicationProtocol: String?) throws -> any TLSHandlerFactory
}

/// Which end of the handshake this is, what it presents, and what it asks of the other end.
package enum TLSRole: Sendable {
    /// The server's chain is given to the connection's verifier.
    case client(TLSIdentity?)
    case server(TLSIdentity, clientCertificate: ClientCertificate)

    package enum ClientCertificate: Sendable {
        case notRequested
        /// If the client sends a chain, it is given to the connection's verifier.
        case optional
        /// The library verifies the chain against these CA certificates (PEM).
        case required(authorities: [UInt8])
    }
}

/// A certificate chain, the leaf first, and its private key.
package struct TLSIdentity: Sendable {
    package let chainPEM: [UInt8]
    package let keyPEM: [UInt8]

    package init(chainPEM: String, keyPEM: String) {
        self.chainPEM = Array(chainPEM.utf8)
        self.keyPEM = Array(keyPEM.utf8)
    }
}

/// Decides whether to accept the other end's chain (DER, the leaf first). The promise may be completed on any thread.
package typealias TLSChainVerifier = @Sendable ([[UInt8]], EventLoopPromise<Bool>) -> Void

package protocol TLSHandlerFactory: Sendable {
    /// Appends the handlers of one connection, among them one ``TLSHandler`` named ``TLSPipeline/handlerName``.
    /// - Parameters:
    ///   - serverName: a client's SNI.
    ///   - extraProtocol: an ALPN name that a client offers after the application protocol.
    ///   - verifier: if the role needs one, nil rejects every chain.
    func addHandlers(
        to pipeline: ChannelPipeline.SynchronousOperations, serverName: String?, extraProtocol: String?,
        verifier: TLSChainVerifier?
    ) throws
}

extension TLSHandlerFactory {
    package func addHandlers(
        to pipeline: ChannelPipeline.SynchronousOperations, serverName: String?, verifier: TLSChainVerifier?
    )
        throws
    {
        try self.addHandlers(to: pipeline, serverName: serverName, extraProtocol: nil, verifier: verifier)
    }
}
