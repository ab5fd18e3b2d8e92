import NIOCore
import TunnelWire

/// The local end of a stream: a `StreamSocket` for TCP, or a `Flow` for UDP. Routing and opening treat both alike.
package protocol LocalEnd: AnyObject {
    var transport: TransportProtocol { get }
    /// The address that a caller connected or sent to.
    var localAddress: SocketAddress? { get }
    /// Held for as long as the end is open.
    var lease: AnyObject? { get set }
    /// Called if the end closes by itself before it is attached to a stream.
    var onEarlyEnd: (() -> Void)? { get set }
    /// Closes an end that will not get a stream.
    func abandon()
    /// Continues an end that has no stream yet on another event loop. `completion` runs there, with nil if the end was lost.
    func move(to environment: NIOLoopBound<TransportEnvironment>, completion: @escaping @Sendable ((any LocalEnd)?) -> Void)
}
