import NIOCore

/// The handler that encrypts a connection. The handlers after it can rely on this:
///
/// - It fires `TLSUserEvent.handshakeCompleted` once the other end is verified, and no data before that. They must not write
///   earlier.
/// - It reports failures of TLS as ``TLSError``.
/// - A write's promise succeeds when the kernel has its ciphertext, and flushed writes count towards the channel's writability.
/// - `close` sends close_notify and waits up to ``TLSPipeline/shutdownTimeout`` for the other end's. Closing the handler's own
///   context sends nothing.
/// - With `allowRemoteHalfClosure`, close_notify ends one direction only, like a FIN.
package protocol TLSHandler: ChannelHandler {
    /// The other end's leaf certificate; nil if it sent none.
    var peerCertificateDER: [UInt8]? { get }
}

package enum TLSPipeline {
    package static let handlerName = "tls"
    package static let shutdownTimeout = TimeAmount.seconds(5)
}

extension ChannelPipeline.SynchronousOperations {
    /// The context of the ``TLSHandler``; nil on a plain connection.
    package var tlsContext: ChannelHandlerContext? { try? self.context(name: TLSPipeline.handlerName) }
}
