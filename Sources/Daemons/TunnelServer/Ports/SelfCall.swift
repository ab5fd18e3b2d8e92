import Addresses
import Glibc
import NIOCore
import TunnelTransport

/// A connection from this machine to one of its own mapped ports. If it opens but the listener never gets it, another program's
/// DNAT has taken it, as k3s does at 80 and 443 for Traefik. It needs no privilege.
final class SelfCall {
    let target: HostPort
    private let descriptor: CInt
    private let sourcePort: Int

    /// The time for it to open, and again for the event loop to pass it on once it has left the listener's backlog.
    static let patience: TimeAmount = .milliseconds(150)

    /// Nil if it cannot be made.
    /// - Parameter listener: the address that the port is bound to.
    init?(to listener: IPAddress, port: UInt16) {
        let own: IPAddress = listener.isAny ? IPAddress.ofThisMachine.first(where: \.isRoutable) ?? .loopback : listener
        guard let target = HostPort(host: .address(own), port: Int(port)),
            let address = try? SocketAddress(ipAddress: "\(own)", port: Int(port))
        else { return nil }
        let type = CInt(SOCK_STREAM.rawValue | SOCK_NONBLOCK.rawValue | SOCK_CLOEXEC.rawValue)
        let descriptor: CInt = socket(address.protocol.rawValue, type, 0)
        // Its source port may be one that is about to be mapped.
        setsockopt(descriptor, SOL_SOCKET, SO_REUSEADDR, [CInt(1)], socklen_t(MemoryLayout<CInt>.size))
        // A reset leaves nothing in TIME_WAIT.
        setsockopt(descriptor, SOL_SOCKET, SO_LINGER, [linger(l_onoff: 1, l_linger: 0)], socklen_t(MemoryLayout<linger>.size))
        let isUnderWay: Bool = address.withSockAddr { connect(descriptor, $0, socklen_t($1)) == 0 || errno == EINPROGRESS }
        guard isUnderWay, let sourcePort = ListeningSocket.address(of: descriptor)?.port else {
            close(descriptor)
            return nil
        }
        self.target = target
        self.descriptor = descriptor
        self.sourcePort = sourcePort
    }

    deinit { close(self.descriptor) }

    /// Whether it is open, and does not wait at the listener. A firewall that drops or rejects it says nothing about other
    /// machines' connections.
    func hasOpened(besides listener: LocalListener) -> Bool {
        guard self.hasOpened, let descriptor = listener.duplicate() else { return false }
        defer { close(descriptor) }
        var backlog = pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0)
        return poll(&backlog, 1, 0) == 0
    }

    private var hasOpened: Bool {
        var peer = sockaddr()
        var size = socklen_t(MemoryLayout<sockaddr>.size)
        return getpeername(self.descriptor, &peer, &size) == 0
    }

    /// Masquerading may have given it another of this machine's addresses.
    func comes(from source: String) -> Bool {
        guard let caller = HostPort(source), caller.port == self.sourcePort, let address = caller.address?.unmapped else {
            return false
        }
        return address.isLoopback || IPAddress.ofThisMachine.contains(address)
    }
}
