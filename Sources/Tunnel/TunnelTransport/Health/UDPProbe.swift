import Glibc
import NIOCore
import NIOPosix
import Support
import TunnelWire

/// A health check that sends an empty datagram, and passes unless the target's machine reports that the port is closed.
package enum UDPProbe {
    /// Nil if an address of the target is not refused within `timeout`, otherwise the printable reason.
    package static func check(_ target: DialTarget, timeout: Duration, group: any EventLoopGroup) async -> String? {
        var failure: (any Error)?
        do {
            for address in try await DatagramDialer.addresses(of: target, on: group.next()).get() {
                do {
                    try await self.check(address, sendsHeader: target.proxyProtocol != nil, timeout: timeout)
                    return nil
                } catch { failure = failure ?? error }
            }
        } catch { failure = error }
        return failure.map { ($0 as? IOError)?.errnoCode == ECONNREFUSED ? UDPSocket.closedPort : ConnectFailure($0).reason }
    }

    private static func check(_ address: SocketAddress, sendsHeader: Bool, timeout: Duration) async throws {
        let type = CInt(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue)
        let descriptor = try checked(socket(address.protocol.rawValue, type, 0), "socket")
        defer { close(descriptor) }
        try checked(address.withSockAddr { connect(descriptor, $0, socklen_t($1)) }, "connect")
        let header = ProxyHeader(source: ListeningSocket.address(of: descriptor), destination: address)
        guard DatagramMessages.send(sendsHeader ? header.encoded(.v2, for: .udp) : ByteBuffer(), on: descriptor) else {
            throw IOError(errnoCode: errno, reason: "send")
        }
        try await Task.sleep(for: timeout)
        var code = CInt(0)
        var size = socklen_t(MemoryLayout<CInt>.size)
        try checked(getsockopt(descriptor, SOL_SOCKET, SO_ERROR, &code, &size), "getsockopt")
        if code != 0 { throw IOError(errnoCode: code, reason: "send") }
    }
}
