import Glibc
import Identity
import NIOCore
import NIOPosix
import NIOSSL
import Synchronization
import TunnelWire

/// Accepts HTTP CONNECT requests from kube-apiserver's egress selector, on any of the server's event loops.
package struct ConnectListener: Sendable {
    /// Who may use the egress listener.
    package enum Access: Sendable {
        /// On a Unix socket: processes of these users.
        case users(Set<UInt32>)
        /// On TCP: clients whose certificate has one of these names.
        case certificates(EgressTLS, names: Set<String>)
    }

    /// Maximum concurrent connections. The apiserver keeps about one per node and webhook.
    private static let connectionLimit = 20_000
    private let channel: any Channel

    /// - Parameters:
    ///   - bind: binds the bootstrap to an address or to an already bound socket.
    ///   - hosts: one for each event loop of `group`.
    package static func start(
        access: Access, hosts: [NIOLoopBound<any ConnectHost>], group: any EventLoopGroup, metrics: TransportMetrics,
        bind: (ServerBootstrap) -> EventLoopFuture<any Channel>
    ) async throws -> ConnectListener {
        let connections = ConnectionCount()
        var bootstrap = ServerBootstrap(group: group).serverChannelOption(.backlog, value: 1_024)
        if case .certificates = access {
            bootstrap = bootstrap.serverChannelOption(.socketOption(.so_reuseaddr), value: 1).keepingAlive()
        }
        bootstrap = bootstrap.pausingWhenLowOnDescriptors(counting: metrics.acceptPauses) { channel in
            guard let host = hosts.first(where: { $0.eventLoop === channel.eventLoop })?.value else {
                throw ChannelError.ioOnClosedChannel
            }
            let source = channel.peerCredentials.map { "pid \($0.pid)" } ?? channel.remoteAddress?.shortText ?? "unknown"
            guard connections.admit(channel, limit: Self.connectionLimit) else {
                let error = ConnectError(503, "the egress listener has its \(Self.connectionLimit) connections already")
                host.rejected(error, source: source)
                throw error
            }
            try StreamOptions.apply(
                to: channel, StreamReadAllocator(pool: host.environment.pool, sizing: host.environment.sizing))
            if case .certificates(let tls, _) = access { try channel.pipeline.syncOperations.addHandler(tls.handler()) }
            try channel.pipeline.syncOperations.addHandler(ConnectHandler(source: source, access: access, host: host))
        }
        return ConnectListener(channel: try await bind(bootstrap).get())
    }

    /// Stops accepting and returns a duplicate of the listening descriptor, so connections keep queueing for the next process.
    package func freeze() async -> CInt? {
        let descriptor = try? await self.channel.eventLoop.submit { ListeningSocket.duplicate(self.channel) }.get()
        await self.close()
        return descriptor
    }

    package func close() async { try? await self.channel.close().get() }
}

/// Mutual TLS for the egress listener. It uses the Kubernetes cluster's certificates, not the tunnel's, and standard
/// verification.
package final class EgressTLS: Sendable {
    private let context: Mutex<NIOSSLContext>

    /// - Parameter clientCA: PEM.
    package init(_ certificate: ServerCertificate, clientCA: [UInt8]) throws {
        var configuration = TLSConfiguration.makeServerConfigurationWithMTLS(
            certificateChain: try NIOSSLCertificate.fromPEMBytes(Array(certificate.certificatePEM.utf8)).map { .certificate($0) },
            privateKey: .privateKey(try NIOSSLPrivateKey(bytes: Array(certificate.keyPEM.utf8), format: .pem)),
            trustRoots: .certificates(try NIOSSLCertificate.fromPEMBytes(clientCA)))
        configuration.minimumTLSVersion = .tlsv13
        self.context = Mutex(try NIOSSLContext(configuration: configuration))
    }

    /// New connections use the certificates of `other`.
    package func replace(with other: EgressTLS) {
        let context = other.context.withLock { $0 }
        self.context.withLock { $0 = context }
    }

    fileprivate func handler() -> NIOSSLServerHandler { NIOSSLServerHandler(context: self.context.withLock { $0 }) }
}

extension ConnectListener.Access {
    /// Call after the TLS handshake, if there is one.
    func check(_ channel: any Channel) throws(ConnectError) {
        switch self {
        case .users(let allowed):
            guard let user = channel.peerCredentials?.uid else { throw ConnectError(403, "the caller's user id is unknown") }
            guard allowed.contains(user) else { throw ConnectError(403, "uid \(user) is not in server.egress.allow_uids") }
        case .certificates(_, let allowed):
            let der = try? channel.pipeline.syncOperations.nioSSL_peerCertificate()?.toDERBytes()
            let names = der.map(CertificateNames.of) ?? []
            guard names.contains(where: allowed.contains) else {
                throw ConnectError(403, "the certificate's name \(names.first ?? "(none)") is not in server.egress.client_names")
            }
        }
    }
}

private final class ConnectionCount: Sendable {
    private let count = Atomic(0)

    func admit(_ channel: any Channel, limit: Int) -> Bool {
        channel.closeFuture.whenComplete { _ in self.count.subtract(1, ordering: .relaxed) }
        return self.count.add(1, ordering: .relaxed).newValue <= limit
    }
}

extension Channel {
    /// The credentials of the process at the other end of a Unix socket (SO_PEERCRED, unix(7)).
    fileprivate var peerCredentials: (pid: Int32, uid: UInt32, gid: UInt32)? {
        guard self.localAddress?.protocol == .unix, let descriptor = self.descriptor else { return nil }
        var credentials: (pid: Int32, uid: UInt32, gid: UInt32) = (0, .max, .max)
        var size = socklen_t(MemoryLayout.size(ofValue: credentials))
        return getsockopt(descriptor, SOL_SOCKET, SO_PEERCRED, &credentials, &size) == 0 ? credentials : nil
    }
}
