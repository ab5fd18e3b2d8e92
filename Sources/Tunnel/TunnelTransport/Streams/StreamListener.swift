import Glibc
import NIOCore
import NIOPosix

/// Accepts local connections for one forward or one mapped port, on the event loop of the sessions they will use.
package struct StreamListener: Sendable {
    private let channel: any Channel

    private init(channel: any Channel) {
        self.channel = channel
        guard let descriptor = channel.descriptor, let address = channel.localAddress, address.isLoopback else { return }
        // Accepted sockets inherit these options.
        LoopbackConnection.useReno(descriptor)
        var size = CInt(StreamOptions.receiveBuffer)
        setsockopt(descriptor, SOL_SOCKET, SO_RCVBUF, &size, socklen_t(MemoryLayout<CInt>.size))
    }

    package var localAddress: SocketAddress? { self.channel.localAddress }

    /// Listens on `address`. Call on `environment.eventLoop`, where `onAccept` gets each connection.
    ///
    /// - Parameter inherited: a listening socket from the previous process. It is closed unless it is bound to `address`.
    package static func bind(
        _ address: SocketAddress, inherited: CInt? = nil, environment: TransportEnvironment,
        onAccept: @escaping (StreamSocket, _ source: String) -> Void
    ) -> EventLoopFuture<StreamListener> {
        let loop = environment.eventLoop
        let accept = NIOLoopBound(onAccept, eventLoop: loop)
        let allocator = StreamReadAllocator(pool: environment.pool, sizing: environment.sizing)
        let servesOthers = !address.isLoopback
        let bootstrap = ServerBootstrap(group: loop, childGroup: loop)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .serverChannelOption(.backlog, value: 1_024)
            .keepingAlive()
            .pausingWhenLowOnDescriptors(counting: environment.metrics.acceptPauses) { channel in
                try StreamOptions.apply(to: channel, allocator)
                if servesOthers, let address = channel.remoteAddress, address.isLoopback {
                    try channel.syncOptions?.setOption(.socketOption(.so_rcvbuf), value: StreamOptions.receiveBuffer)
                }
                let source = channel.remoteAddress?.shortText ?? "unknown"
                let socket = StreamSocket { accept.value($0, source) }
                try channel.pipeline.syncOperations.addHandler(socket)
            }
        guard let inherited else { return bootstrap.bind(to: address).map { StreamListener(channel: $0) } }
        return bootstrap.withBoundSocket(inherited).assumeIsolated().flatMap { channel in
            if channel.localAddress == address { return loop.makeSucceededFuture(StreamListener(channel: channel)) }
            channel.close(promise: nil)
            return bootstrap.bind(to: address).map { StreamListener(channel: $0) }
        }.nonisolated()
    }

    /// A close-on-exec duplicate of the listening descriptor, on which connections keep queueing after `close`. Call on the event
    /// loop.
    package func duplicate() -> CInt? { ListeningSocket.duplicate(self.channel) }

    /// Stops listening; accepted connections stay.
    package func close() -> EventLoopFuture<Void> {
        self.channel.close().flatMapErrorThrowing { error in
            if case ChannelError.alreadyClosed = error { return }
            throw error
        }
    }
}

extension SocketAddress {
    /// 127.0.0.0/8 or ::1.
    var isLoopback: Bool { self.ipAddress.map { $0.hasPrefix("127.") || $0 == "::1" } ?? false }
}

/// Helpers for handing listening sockets to the next process.
package enum ListeningSocket {
    /// The socket's local address; nil if it is closed or of an unsupported family.
    package static func address(of descriptor: CInt) -> SocketAddress? {
        var storage = sockaddr_storage()
        var size = socklen_t(MemoryLayout<sockaddr_storage>.size)
        return withUnsafeMutableBytes(of: &storage) { bytes in
            guard let start = bytes.baseAddress,
                getsockname(descriptor, start.assumingMemoryBound(to: sockaddr.self), &size) == 0
            else { return nil }
            switch Int32(bytes.loadUnaligned(as: sockaddr.self).sa_family) {
            case AF_INET: return SocketAddress(bytes.loadUnaligned(as: sockaddr_in.self))
            case AF_INET6: return SocketAddress(bytes.loadUnaligned(as: sockaddr_in6.self))
            case AF_UNIX: return SocketAddress(bytes.loadUnaligned(as: sockaddr_un.self))
            default: return nil
            }
        }
    }

    /// A close-on-exec duplicate of the channel's descriptor; nil if it is closed or the process is out of file descriptors. Call
    /// on the channel's event loop.
    package static func duplicate(_ channel: any Channel) -> CInt? { channel.descriptor.flatMap(SocketCookie.duplicate) }
}
