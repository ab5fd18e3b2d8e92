import Addresses
import Glibc
import NIOCore
import Settings
import TunnelTransport

/// Checks that the configured addresses can be bound, without listening on them.
package enum ListenCheck {
    /// An address to listen on, and the key of the configuration that names it. It is TCP, unless the key is `udpForwards`.
    package typealias Listener = (key: String, address: HostPort)

    fileprivate static let udpForwards = "client.forwards (UDP)"
    private static let linkKeys: Set<String> = ["server.addr", "client.listen", "--listen"]

    /// Tells the next program where the running one listens: addresses, and the keys that a socket unit overrides.
    static let variable = "GOTUNNEL_LISTENERS"

    /// For a configuration check. Ports are not tried, since the running service may hold them.
    package static func checkAddresses(_ listeners: [Listener]) throws {
        for listener in listeners { try self.probe(listener, withPort: false) }
    }

    /// For a daemon that has yet to start: the port must be free too.
    package static func checkPort(_ listener: Listener) throws { try self.probe(listener, withPort: true) }

    /// For an upgrade. Also tries the ports, except those that the running process holds.
    /// - Parameter running: the value of `variable`.
    static func checkPorts(_ listeners: [Listener], running: String) throws {
        let words = running.split(separator: " ").map(String.init)
        let held = words.compactMap { HostPort($0) }
        for listener in listeners where !words.contains(listener.key) && !held.contains(listener.address) {
            let address = self.numeric(listener.address)
            let isHeld = held.contains { $0.port == address.port && self.numeric($0).collides(with: address) }
            try self.probe(listener, withPort: !isHeld)
        }
    }

    /// What a listener for links binds. `init` and `join` write `::` for both families, and the kernel may have only one.
    package static func host(of address: HostPort) -> String {
        guard let ip = address.address, ip.isAny, !self.hasIPv6Sockets else { return "\(address.host)" }
        return "0.0.0.0"
    }

    private static var hasIPv6Sockets: Bool {
        let descriptor: CInt = socket(AF_INET6, CInt(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        return descriptor >= 0 ? close(descriptor) == 0 : errno != EAFNOSUPPORT
    }

    private static func numeric(_ address: HostPort) -> HostPort {
        // Binding reports an address that does not resolve.
        let resolved = try? SocketAddress(listeningAt: address.host.description, port: address.port)
        return resolved?.ipAddress.flatMap { Host($0) }.flatMap { HostPort(host: $0, port: address.port) } ?? address
    }

    private static func probe(_ listener: Listener, withPort: Bool) throws {
        let problem = "\(listener.key): cannot listen on \(listener.address)"
        let port = withPort ? listener.address.port : 0
        let host: String = self.linkKeys.contains(listener.key) ? self.host(of: listener.address) : "\(listener.address.host)"
        guard let address = try? SocketAddress(listeningAt: host, port: port) else {
            throw StartupError("\(problem): the name cannot be resolved; fix it, or use an IP address", .configuration)
        }
        let type = listener.key == self.udpForwards ? SOCK_DGRAM : SOCK_STREAM
        let descriptor = socket(address.protocol.rawValue, CInt(type.rawValue | SOCK_CLOEXEC.rawValue), 0)
        var code = errno
        if descriptor >= 0 {
            defer { close(descriptor) }
            var reuse: CInt = 1
            setsockopt(descriptor, SOL_SOCKET, SO_REUSEADDR, &reuse, socklen_t(MemoryLayout<CInt>.size))
            code = address.withSockAddr { bind(descriptor, $0, socklen_t($1)) == 0 ? 0 : errno }
        }
        guard code != 0 else { return }
        let failure = ListenFailure(IOError(errnoCode: code, reason: "bind"))
        throw StartupError("\(problem): \(failure.reason); \(failure.hint)", .configuration)
    }
}

extension ServerSettings {
    package var listeners: [ListenCheck.Listener] {
        let optional = [("server.admin.addr", self.admin.address), ("server.egress.addr", self.egress?.listeners.address)]
        return [("server.addr", self.address)] + optional.compactMap { key, address in address.map { (key, $0) } }
    }
}

extension ClientSettings {
    package var listeners: [ListenCheck.Listener] {
        let forwards: [ListenCheck.Listener] = self.forwards.flatMap { forward in
            forward.listen.map { (forward.portProtocol == .udp ? ListenCheck.udpForwards : "client.forwards", $0) }
        }
        let dialled: [ListenCheck.Listener] = self.isDialled ? [("client.listen", self.listen)] : []
        return forwards + dialled + (self.admin.address.map { [("client.admin.addr", $0)] } ?? [])
    }
}
