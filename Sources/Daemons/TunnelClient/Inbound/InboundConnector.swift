import Addresses
import NIOCore
import TunnelTransport
import TunnelWire

/// Lets a passive client plan its links like any other: each server has the address `NAME.inbound:PORT`, and dialling that takes
/// the server's spare connection.
struct InboundConnector: LinkConnector {
    private static let suffix: String = ".inbound"

    let spares: NIOLoopBound<SparePool>

    static func address(of server: ServerName, port: Int) -> HostPort {
        HostPort(unchecked: .name(server + Self.suffix), port: port)
    }

    func connect(_ request: ConnectorRequest) -> EventLoopFuture<any Channel> {
        // A session from before the client became passive has another address. Any server forwards its link.
        let server: ServerName? = request.host.hasSuffix(Self.suffix) ? String(request.host.dropLast(Self.suffix.count)) : nil
        return self.spares.value.take(from: server, timeout: request.connectTimeout)
    }
}
