import Addresses
import AdminClient
import AdminModel
import Glibc
import Identity
import NIOCore
import NIOPosix
import TunnelClient
import TunnelTransport

/// Gets a setup command a connection that a controller has made to this worker: by listening, or from the daemon if that does.
struct DialledSetupConnector: LinkConnector {
    let listen: HostPort
    let key: AuthenticationKey
    let admin: AdminClient

    func connect(_ request: ConnectorRequest) -> EventLoopFuture<any Channel> {
        WorkerPort.takeDialledConnection(at: self.listen, key: self.key, on: request.eventLoop).flatMapError { error in
            guard (error as? IOError)?.errnoCode == EADDRINUSE else {
                return request.eventLoop.makeFailedFuture(self.explain(error))
            }
            return NIOThreadPool.singleton.runIfActive(eventLoop: request.eventLoop) {
                try self.admin.takeDialledConnection(DialledConnectionRequest(key: self.key.reveal()))
            }
            .flatMap { ClientBootstrap(group: request.eventLoop).withConnectedSocket($0) }
            .flatMapErrorThrowing { throw self.explain(($0 as? AdminClientError)?.status == 502 ? $0 : error) }
        }
    }

    private func explain(_ error: any Error) -> HandshakeError {
        guard error is IOError else {
            return HandshakeError(
                connectFailure:
                    "\(error): open TCP port \(self.listen.port) to the controllers, also in a cloud's security group; "
                    + "gotunnelctl routes on a controller says why it fails, unless the invitation has expired")
        }
        let failure = ListenFailure(error)
        return HandshakeError(connectFailure: "cannot listen on \(self.listen): \(failure.reason); \(failure.hint)")
    }
}
