import NIOCore
import TunnelWire

/// Connects to the UDP targets of services, exposures and routes.
enum DatagramDialer {
    /// `completion` is called once, possibly before this returns.
    static func dial(
        _ target: DialTarget, environment: TransportEnvironment, makeRoom: @escaping () -> Void,
        completion: @escaping (Result<Flow, Refusal>) -> Void
    ) {
        Self.addresses(of: target, on: environment.eventLoop).assumeIsolated().whenComplete { addresses in
            let flow = Result {
                try Flow.connect(
                    to: addresses.get(), from: target.source, header: target.header, environment: environment, makeRoom: makeRoom)
            }
            completion(flow.mapError { TargetDialer.refusal($0, target) })
        }
    }

    /// In the order to try them. An address that drops datagrams silently goes unnoticed, and IPv4 is likelier to work.
    static func addresses(of target: DialTarget, on eventLoop: any EventLoop) -> EventLoopFuture<[SocketAddress]> {
        NameResolver.ofTargets.addresses(host: target.host, port: target.port, on: eventLoop).map { all in
            all.filter { $0.protocol == .inet } + all.filter { $0.protocol != .inet }
        }
    }
}
