import Intercept
import NIOCore
import Netlink
import TunnelTransport

/// The transparent listeners to which the kernel diverts TCP connections. Bound to its event loop.
package final class InterceptListeners {
    private let environment: TransportEnvironment
    private let inherited: InheritedSockets?
    private let accept: (StreamSocket, _ source: String) -> Void
    private var listeners: [SocketRole: StreamListener] = [:]

    package init(
        environment: TransportEnvironment, inherited: InheritedSockets?,
        accept: @escaping (StreamSocket, _ source: String) -> Void
    ) {
        self.environment = environment
        self.inherited = inherited
        self.accept = accept
    }

    package func listen(port: Int, hasIPv6: Bool) -> EventLoopFuture<Void> {
        self.listen(at: AddressFamily.all(hasIPv6: hasIPv6).map(\.listenerHost), port: port)
    }

    /// The machine need not have these addresses.
    package func listen(at hosts: [String], port: Int) -> EventLoopFuture<Void> {
        let loop = self.environment.eventLoop
        let attempts = hosts.map { host -> EventLoopFuture<Void> in
            do {
                let address = try SocketAddress(ipAddress: host, port: port)
                let role = SocketRole.intercept(address.shortText)
                let socket = try self.inherited?.take(role)?.descriptor ?? TransparentSocket.bind(address)
                return StreamListener.bind(address, inherited: socket, environment: self.environment, onAccept: self.accept)
                    .assumeIsolated().map { self.listeners[role] = $0 }.nonisolated()
            } catch {
                return loop.makeFailedFuture(error)
            }
        }
        return EventLoopFuture.andAllSucceed(attempts, on: loop)
    }

    package func close() {
        for listener in self.listeners.values { _ = listener.close() }
        self.listeners = [:]
    }

    /// Stops accepting. New connections queue in the kernel for the next process.
    package func freeze() -> [HandoffListener] {
        defer { self.close() }
        return self.listeners.compactMap { role, listener in listener.duplicate().map { HandoffListener(role, $0) } }
    }
}
