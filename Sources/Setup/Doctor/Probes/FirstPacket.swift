import Addresses
import Glibc
import NIOCore
import Netlink
import TunnelTransport

/// What this machine's kernel does with the SYN of a connection. Its answer is not waited for.
enum FirstPacket {
    case unrouted
    /// - Parameter destination: where DNAT has sent it. Only root can ask conntrack for that.
    case sent(source: IPAddress, destination: HostPort?)

    /// The errors of connect(2) for no route, and for routes of the types `unreachable`, `prohibit` and `blackhole`.
    private static let routingErrors: [CInt] = [ENETUNREACH, EHOSTUNREACH, EACCES, EINVAL]

    /// Nil if it cannot be tried.
    init?(to target: HostPort, by uplink: Uplink) {
        // A name has no route of its own.
        guard let address = try? SocketAddress(ipAddress: "\(target.host)", port: target.port) else { return nil }
        let descriptor: CInt = socket(address.protocol.rawValue, CInt(SOCK_STREAM.rawValue | SOCK_NONBLOCK.rawValue), 0)
        guard descriptor >= 0 else {
            guard errno == EAFNOSUPPORT else { return nil }
            self = .unrouted
            return
        }
        defer { close(descriptor) }
        // The dial's own error names an interface or a source address that is missing.
        guard (try? uplink.apply(to: descriptor)) != nil else { return nil }
        let code: CInt = address.withSockAddr { connect(descriptor, $0, socklen_t($1)) == 0 ? 0 : errno }
        // IPv6 reports the lack of a source address before that of a route.
        let lacksSource: Bool = code == EADDRNOTAVAIL && uplink.source(toward: address) == nil
        if Self.routingErrors.contains(code) || lacksSource {
            self = .unrouted
            return
        }
        guard let origin = ListeningSocket.address(of: descriptor).flatMap({ HostPort($0.shortText) }),
            let source = origin.address
        else { return nil }
        self = .sent(source: source, destination: Conntrack.destination(from: origin, to: target))
    }
}
