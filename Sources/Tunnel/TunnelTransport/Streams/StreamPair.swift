import Glibc
import NIOCore
import NIOPosix
import TunnelWire

/// Relays between streams of two sessions over a socket pair, so that the kernel handles back pressure, half-close and the hop
/// between event loops.
///
/// Unix sockets have no RST, but a reset must never look like EOF, so it is signalled by a `ResetMark` before the end is closed.
package enum StreamPair {
    /// Creates a pair. Call on the event loop of `near`. `onNear` and `onFar` are each called once on their own event loop, with
    /// a refusal if the process is out of file descriptors.
    package static func make(
        near: TransportEnvironment, far: NIOLoopBound<TransportEnvironment>,
        onNear: @escaping (Result<StreamSocket, Refusal>) -> Void,
        onFar: @escaping @Sendable (Result<StreamSocket, Refusal>) -> Void
    ) {
        var ends: [CInt] = [-1, -1]
        guard !DescriptorReserve.isReached(),
            socketpair(AF_UNIX, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0, &ends) == 0
        else {
            let refusal = Refusal(.busy, "this server has no file descriptors left for the relay")
            far.eventLoop.execute { onFar(.failure(refusal)) }
            onNear(.failure(refusal))
            return
        }
        let mark = ResetMark()
        let nearEnd = ends[0]
        let farEnd = ends[1]
        Self.adopt(nearEnd, near, mark, onNear)
        far.eventLoop.execute { Self.adopt(farEnd, far.value, mark, onFar) }
    }

    private static func adopt(
        _ descriptor: CInt, _ environment: TransportEnvironment, _ mark: ResetMark,
        _ completion: @escaping (Result<StreamSocket, Refusal>) -> Void
    ) {
        let allocator = StreamReadAllocator(pool: environment.pool, sizing: environment.sizing)
        ClientBootstrap(group: environment.eventLoop)
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try StreamOptions.apply(to: channel, allocator)
                    try channel.pipeline.syncOperations.addHandler(StreamSocket(.pair(mark)))
                }
            }
            .withConnectedSocket(descriptor)
            .assumeIsolated()
            .whenComplete { result in
                do {
                    completion(.success(try result.get().pipeline.syncOperations.handler(type: StreamSocket.self)))
                } catch {
                    mark.raise()
                    completion(.failure(Refusal(.busy, "this server cannot relay: \(ConnectFailure(error).reason)")))
                }
            }
    }
}
