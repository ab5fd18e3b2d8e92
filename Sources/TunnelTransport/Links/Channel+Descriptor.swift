import NIOCore

extension Channel {
    /// The socket, for system calls that NIO does not offer; nil for what is none, or is closed. To be asked on the channel's event
    /// loop, and valid until the channel closes.
    ///
    /// Not by `withUnsafeTransportIfAvailable`: its cast names the transport's type, which the runtime then looks up by its mangled
    /// name each time, and every new stream would pay for that.
    var descriptor: CInt? { (self as? any NIOTransportAccessibleChannelCore)?.socketHandle }
}

extension NIOTransportAccessibleChannelCore {
    fileprivate var socketHandle: CInt? { try? self.withUnsafeTransport { $0 as? CInt } }
}
