import Addresses
import Daemon
import Logging
import NIOCore
import NIOPosix
import Settings
import Synchronization
import TunnelTransport

/// The listening socket of `server.addr`, inherited or new.
final class LinkListener: Sendable {
    private struct State {
        var channel: (any Channel)?
        var isActivated = false
    }

    private let links: LinkServer
    private let settings: Live<ServerSettings>
    private let state = Mutex(State())

    init(_ links: LinkServer, settings: Live<ServerSettings>) {
        self.links = links
        self.settings = settings
    }

    var isListening: Bool { self.state.withLock { $0.channel != nil } }

    /// The socket belongs to a systemd socket unit.
    var isActivated: Bool { self.state.withLock { $0.isActivated } }

    func start(at address: HostPort, inherited: InheritedSockets?, group: MultiThreadedEventLoopGroup) async throws {
        let host: String = ListenCheck.host(of: address)
        // Binding reports an address that does not resolve.
        let resolved = try? await NameResolver.ofTargets.resolve(host: host, port: address.port, on: group.next()).get()
        let socket = inherited?.take(.link, at: resolved?.first)
        do {
            let channel = try await self.links.bind(
                host: host, port: address.port, inherited: socket?.descriptor, group: group, isTrustedFront: self.isTrustedFront
            )
            .get()
            self.state.withLock { $0 = State(channel: channel, isActivated: socket?.isActivated ?? false) }
        } catch {
            let failure = ListenFailure(error)
            throw StartupError("server.addr: cannot listen on \(address): \(failure.reason); \(failure.hint)", .unavailable)
        }
    }

    private func isTrustedFront(_ address: SocketAddress) -> Bool {
        let fronts = self.settings.current.proxyProtocolFrom
        guard let ip = address.ipAddress.flatMap(IPAddress.init(_:))?.unmapped else { return false }
        return fronts.contains { $0.contains(ip) }
    }

    /// Stops accepting and returns the socket for the next process. New connections wait in its backlog.
    func freeze() async -> HandoffListener? {
        let state = self.state.withLock { $0 }
        guard let channel = state.channel else { return nil }
        // Both calls fail only if the socket is closed already. The next process then binds its own.
        let descriptor = try? await channel.eventLoop.submit { ListeningSocket.duplicate(channel) }.get()
        try? await channel.close().get()
        return descriptor.map { HandoffListener(.link, $0, isActivated: state.isActivated) }
    }

    func stop() async {
        let channel = self.state.withLock { $0.channel.take() }
        // Fails only if the channel is already closed.
        try? await channel?.close().get()
    }
}
