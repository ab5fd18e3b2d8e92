import Dispatch
import Support

/// Waits for a netlink socket's notifications.
enum Readiness {
    /// Runs until it is cancelled.
    /// - Parameter consume: empties the socket, and returns whether `onChange` is due. It must keep the socket open.
    static func follow(
        _ descriptor: CInt, pausing pause: Duration, _ onChange: () -> Void, consume: @escaping @Sendable () -> Bool
    ) async {
        let events = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))
        let source = DispatchSource.makeReadSource(fileDescriptor: descriptor)
        source.setEventHandler { if consume() { events.continuation.yield() } }
        // The socket must stay open until the source has let go of it.
        source.setCancelHandler { withExtendedLifetime(consume) {} }
        source.activate()
        defer { source.cancel() }
        for await _ in events.stream {
            onChange()
            await Task.pause(for: pause)
        }
    }
}
