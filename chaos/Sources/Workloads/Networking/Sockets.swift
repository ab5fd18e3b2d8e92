import Foundation
import Identity
import NIOCore
import NIOPosix
import NIOSSL

/// The socket and TLS settings that all workloads share.
enum Sockets {
    /// Binds a listener; `configure` runs on the event loop for each accepted connection.
    static func listen(
        on address: SocketAddress, loop: any EventLoop, allowsHalfClose: Bool = false,
        configure: @escaping @Sendable (any Channel) throws -> Void
    ) async throws -> SocketAddress {
        do {
            // A large backlog, so that a burst of connections waits for the event loop and not for a SYN retransmission.
            return try await ServerBootstrap(group: loop)
                .serverChannelOption(.backlog, value: 4096)
                .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
                .childChannelOption(.tcpOption(.tcp_nodelay), value: 1)
                .childChannelOption(.allowRemoteHalfClosure, value: allowsHalfClose)
                .childChannelInitializer { channel in channel.eventLoop.makeCompletedFuture { try configure(channel) } }
                .bind(to: address).get().localAddress ?? address
        } catch {
            let place = "\(address.ipAddress ?? "?"):\(address.port ?? 0)"
            throw WorkloadError("cannot listen on \(place): \(FailureText.of(error)); choose another address or port")
        }
    }

    /// Must be called on `loop`.
    static func client(
        on loop: any EventLoop, timeout: TimeAmount, configure: @escaping (ChannelPipeline.SynchronousOperations) throws -> Void
    ) -> ClientBootstrap {
        let configure = NIOLoopBound(configure, eventLoop: loop)
        return ClientBootstrap(group: loop)
            .connectTimeout(timeout)
            .channelOption(.tcpOption(.tcp_nodelay), value: 1)
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture { try configure.value(channel.pipeline.syncOperations) }
            }
    }

    /// With a new certificate that exists only in memory.
    static func serverTLS(name: String, protocols: [String] = []) throws -> NIOSSLContext {
        let now = Date()
        let issued = try CertificateAuthority.create(cluster: "chaos", at: now).issue(role: .server, name: name, at: now)
        return try self.serverTLS(certificatePEM: issued.certificatePEM, keyPEM: issued.keyPEM, protocols: protocols)
    }

    static func serverTLS(certificatePEM: String, keyPEM: String, protocols: [String]) throws -> NIOSSLContext {
        var configuration = TLSConfiguration.makeServerConfiguration(
            certificateChain: try NIOSSLCertificate.fromPEMBytes(Array(certificatePEM.utf8)).map { .certificate($0) },
            privateKey: .privateKey(try NIOSSLPrivateKey(bytes: Array(keyPEM.utf8), format: .pem)))
        configuration.applicationProtocols = protocols
        configuration.shutdownTimeout = .milliseconds(500)
        return try NIOSSLContext(configuration: configuration)
    }

    /// Verifies no certificate: workloads send nothing secret, and test servers make up theirs. There is no session cache, so
    /// every handshake is a full one.
    static func clientTLS(protocol name: String) throws -> NIOSSLContext {
        var configuration = TLSConfiguration.makeClientConfiguration()
        configuration.certificateVerification = .none
        configuration.trustRoots = .certificates([])
        configuration.applicationProtocols = [name]
        configuration.shutdownTimeout = .milliseconds(500)
        return try NIOSSLContext(configuration: configuration)
    }
}

extension Channel {
    /// Closes with RST instead of FIN.
    func reset() {
        if let options = self as? any SocketOptionProvider { _ = options.setSoLinger(linger(l_onoff: 1, l_linger: 0)) }
        self.close(promise: nil)
    }
}

/// The process's limit on file descriptors.
package enum OpenFiles {
    /// Raises the soft limit to the hard limit: workloads hold thousands of connections.
    package static func raiseLimit() {
        var limit = rlimit()
        guard getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit) == 0, limit.rlim_cur < limit.rlim_max else { return }
        limit.rlim_cur = limit.rlim_max
        _ = setrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit)
    }
}
