import Addresses
import NIOCore
import Netlink
import Provisioning
import TunnelTransport

/// A link port or a mapped one whose connections this machine's own DNAT sends elsewhere, as k3s does with 443 for Traefik. Binding it succeeds.
package struct TakenPort: Sendable {
    private let dialled: HostPort
    private let reached: HostPort

    private static let addressLimit = 8
    /// The lowest are tried, and an ingress takes low ones.
    private static let mappedPortLimit: Int = 32

    /// Dials the listener at this machine's own addresses, and asks conntrack where that has led. Only root gets an answer.
    /// - Parameter advertised: if this machine has any of these, only they are tried.
    package init?(listener: HostPort, advertised: [HostPort]) {
        // Without the addresses there is nothing to try.
        guard let networks = try? MachineNetworks.readForeign() else { return nil }
        let own: [IPAddress] = networks.addresses.map(\.address).filter(\.isRoutable).sorted { "\($0)" < "\($1)" }
        let named: [IPAddress] = ([listener] + advertised).compactMap(\.address).filter(own.contains)
        for address in (named.isEmpty ? own : named).prefix(Self.addressLimit) {
            guard let dialled = HostPort(host: .address(address), port: listener.port),
                let reached = Self.destination(of: dialled),
                let end = reached.address, reached.port != listener.port || !MachineNetworks.isOwn(end)
            else { continue }
            self.dialled = dialled
            self.reached = reached
            return
        }
        return nil
    }

    static func findings(among ports: [PlainFirewall.MappedPort]) -> [Finding] {
        ports.filter { $0.transport == .tcp }.prefix(Self.mappedPortLimit).compactMap { port in
            guard let address = port.address ?? IPAddress("0.0.0.0"),
                let listener = HostPort(host: .address(address), port: port.number),
                let taken = TakenPort(listener: listener, advertised: [])
            else { return nil }
            return Finding(
                .port, .fault, about: "mapped port \(port.number)", "\(taken.cause), so its callers do not reach the worker",
                remedy: "free that port, or map another")
        }
    }

    private var cause: String {
        "a DNAT rule of this machine sends \(self.dialled) to \(self.reached), as for an ingress such as k3s's Traefik"
    }

    package var message: String { "\(self.cause), so links do not reach the server there" }

    package var remedy: String { "free that port, or choose another with gotunnelctl readdress --advertise ADDRESS:PORT" }

    private static func destination(of target: HostPort) -> HostPort? {
        // The target is one of this machine's addresses, and so a valid source.
        let uplink = Uplink(address: try? SocketAddress(ipAddress: "\(target.host)", port: 0))
        guard case .sent(_, let destination)? = FirstPacket(to: target, by: uplink) else { return nil }
        return destination
    }
}
