import Glibc
import NIOCore

@testable import TunnelTransport

/// A UDP socket on loopback, for a test's programs and targets.
final class RawUDP: Sendable {
    private let descriptor: CInt

    /// - Parameter peer: the only address to receive from, as for a resolver.
    init(on host: String = "127.0.0.1", peer: SocketAddress? = nil) throws {
        let address = try SocketAddress(ipAddress: host, port: 0)
        let descriptor = try checked(socket(address.protocol.rawValue, CInt(SOCK_DGRAM.rawValue), 0), "socket")
        self.descriptor = descriptor
        try checked(address.withSockAddr { bind(descriptor, $0, socklen_t($1)) }, "bind")
        try checked(peer?.withSockAddr { connect(descriptor, $0, socklen_t($1)) } ?? 0, "connect")
    }

    deinit { close(self.descriptor) }

    var port: Int { ListeningSocket.address(of: self.descriptor)?.port ?? 0 }

    func send(_ bytes: [UInt8], to address: SocketAddress? = nil) throws {
        let datagram = ByteBuffer(bytes: bytes)
        let isSent =
            address.map { DatagramMessages.send(datagram, on: self.descriptor, to: $0, from: nil) }
            ?? DatagramMessages.send(datagram, on: self.descriptor)
        if !isSent { throw IOError(errnoCode: errno, reason: "send") }
    }

    /// The next datagram, if one has arrived.
    func poll() -> (bytes: [UInt8], source: SocketAddress)? {
        var buffer = ByteBufferAllocator().buffer(capacity: 1 << 16)
        return DatagramMessages.receive(from: self.descriptor, into: &buffer)?.source.map { (Array(buffer: buffer), $0) }
    }

    func receive() async throws -> (bytes: [UInt8], source: SocketAddress) {
        try await eventually("a datagram arrives", value: { self.poll() })
    }
}
