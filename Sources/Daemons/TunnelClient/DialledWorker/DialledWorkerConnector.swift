import Addresses
import NIOCore
import TunnelTransport
import TunnelWire

/// Lets a dialled worker plan its links like any other: each server has the address `NAME.inbound:PORT`, and dialling that takes
/// the server's spare connection.
struct DialledWorkerConnector: LinkConnector {
    /// `status` shows it and the handoff stores it, so it cannot change.
    private static let suffix: String = ".inbound"

    let pool: NIOLoopBound<DialledConnectionPool>

    static func address(of server: ServerName, port: Int) -> HostPort {
        HostPort(unchecked: .name(server + Self.suffix), port: port)
    }

    func connect(_ request: ConnectorRequest) -> EventLoopFuture<any Channel> {
        // A session from before the worker was dialled has another address. Any server forwards its link.
        let server: ServerName? = request.host.hasSuffix(Self.suffix) ? String(request.host.dropLast(Self.suffix.count)) : nil
        return self.pool.value.take(from: server, timeout: request.connectTimeout)
    }
}
