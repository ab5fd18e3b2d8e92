import AdminServer
import Daemon
import Glibc
import Identity
import Logging
import NIOCore
import NIOPosix
import ServerFiles
import Settings
import Synchronization
import TLSProviders
import TunnelTransport

/// The listening sockets of `server.egress`, inherited or new.
final class EgressListeners: Sendable {
    private struct Listening {
        var listener: ConnectListener
        var role: SocketRole
        var isActivated: Bool
    }

    private let settings: EgressSettings.Listeners?
    private let tls: EgressTLS?
    private let listening = Mutex<[Listening]>([])

    /// Reads the certificates and throws if they are invalid. Nothing listens yet.
    init(_ server: ServerSettings, _ configEnvironment: ConfigEnvironment) throws {
        self.settings = server.egress?.listeners
        self.tls = try server.egressTLS(in: configEnvironment)
    }

    /// Adopts the certificates that a reload has read.
    func useCertificates(of other: EgressListeners) {
        if let tls = other.tls { self.tls?.replace(with: tls) }
    }

    func start(
        delegates: [NIOLoopBound<any ConnectDelegate>], inherited: InheritedSockets?, group: any EventLoopGroup,
        metrics: TransportMetrics, logger: Logger
    ) async throws {
        guard let settings = self.settings else { return }
        if let path = settings.socket {
            let socket = try Self.unixSocket(at: path, settings, inherited: inherited)
            let listener = try await ConnectListener.start(
                access: .users(Set(settings.allowUIDs.map { UInt32($0) })), delegates: delegates, group: group, metrics: metrics
            ) { $0.withBoundSocket(socket.descriptor) }
            self.listening.withLock { $0.append(Listening(listener: listener, role: .egress, isActivated: socket.isActivated)) }
            let place = ListeningSocket.address(of: socket.descriptor)?.pathname ?? path
            logger.notice("egress is listening", metadata: ["socket": "\(place)"])
        }
        guard let address = settings.address, let tls = self.tls else { return }
        do {
            let place = try await NameResolver.ofTargets.resolve(host: "\(address.host)", port: address.port, on: group.next())
                .get()[0]
            let socket = inherited?.take(.egressTCP, at: place)
            let listener = try await ConnectListener.start(
                access: .certificates(tls, names: Set(settings.clientNames)), delegates: delegates, group: group, metrics: metrics
            ) { bootstrap in socket.map { bootstrap.withBoundSocket($0.descriptor) } ?? bootstrap.bind(to: place) }
            self.listening.withLock { $0.append(Listening(listener: listener, role: .egressTCP, isActivated: false)) }
        } catch {
            let failure = ListenFailure(error)
            throw StartupError(
                "server.egress.addr: cannot listen on \(address): \(failure.reason); \(failure.hint)", .unavailable)
        }
        logger.notice("egress is listening", metadata: ["addr": "\(address)"])
    }

    /// Neither the socket's file nor its directory is ever removed: the apiserver's pod has the directory mounted.
    private static func unixSocket(
        at path: String, _ settings: EgressSettings.Listeners, inherited: InheritedSockets?
    ) throws -> InheritedSockets.Entry {
        if let socket = inherited?.take(.egress, at: try? SocketAddress(unixDomainSocketPath: path)) { return socket }
        // Other users must pass the file's mode before their user id can be checked.
        let isPrivate = settings.allowUIDs.allSatisfy { $0 == 0 || $0 == geteuid() }
        do {
            let descriptor = try UnixListener(key: "server.egress.socket", mode: isPrivate ? 0o600 : 0o666, directoryMode: 0o755)
                .listen(at: path)
            return InheritedSockets.Entry(descriptor: descriptor, isActivated: false)
        } catch {
            let fix =
                error.exitCode == 69
                ? "; under systemd, run systemctl enable gotunnel-server-egress.socket and restart the server" : ""
            throw StartupError(error.description + fix, StartupError.Code(rawValue: error.exitCode) ?? .unavailable)
        }
    }

    /// Stops accepting and returns the sockets for the next process. New connections wait in their backlogs.
    func freeze() async -> [HandoffListener] {
        var sockets: [HandoffListener] = []
        for entry in self.takeAll() {
            guard let descriptor = await entry.listener.freeze() else { continue }
            sockets.append(HandoffListener(entry.role, descriptor, isActivated: entry.isActivated))
        }
        return sockets
    }

    func stop() async {
        for entry in self.takeAll() { await entry.listener.close() }
    }

    private func takeAll() -> [Listening] {
        self.listening.withLock { listening in
            defer { listening = [] }
            return listening
        }
    }
}
