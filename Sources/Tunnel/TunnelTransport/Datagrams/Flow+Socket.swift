import Glibc
import NIOCore
import TunnelWire

/// Flows that have a connected socket of their own.
extension Flow {
    /// Connects a new socket to `remote`.
    ///
    /// - Parameters:
    ///   - source: an address to send from, which may be foreign. Needs CAP_NET_ADMIN.
    ///   - makeRoom: called to end some flows if they have used up their share of the file descriptors.
    static func connect(
        to remote: SocketAddress, from source: SocketAddress?, environment: TransportEnvironment, makeRoom: () -> Void
    ) throws(IOError) -> Flow {
        let lease = try FlowSocketLease(makeRoom: makeRoom)
        let socket = try UDPSocket(for: remote, environment: environment)
        guard !DescriptorReserve.holds(socket.descriptor) else { throw DescriptorReserve.refusal }
        if let source { try socket.bind(to: source, isTransparent: true) }
        try socket.connect(to: remote)
        weak var weakFlow: Flow?
        // An ICMP error reports the loss of an earlier datagram. If the port is closed, the next flow may find another target.
        let failed = { (code: CInt) in
            environment.metrics.datagrams.dropped(.socket)
            if code == ECONNREFUSED { weakFlow?.close() }
        }
        let flow = Flow(environment: environment) { if !DatagramMessages.send($0, on: socket.descriptor) { failed(errno) } }
        weakFlow = flow
        flow.whenClosed { withExtendedLifetime(lease) { socket.close() } }
        try socket.read(onDatagram: { datagram, _ in flow.send(datagram) }, onError: failed)
        return flow
    }
}

/// Connects to the UDP targets of services, exposures and routes.
enum DatagramDialer {
    /// `completion` is called once, possibly before this returns.
    static func dial(
        _ target: DialTarget, environment: TransportEnvironment, makeRoom: @escaping () -> Void,
        completion: @escaping (Result<Flow, Refusal>) -> Void
    ) {
        let lookup = NameResolver.ofTargets.addresses(host: target.host, port: target.port, on: environment.eventLoop)
        lookup.assumeIsolated().whenComplete { addresses in
            let flow = Result {
                // UDP has no handshake that would tell which address works, and IPv4 is the likelier one.
                let all = try addresses.get()
                let address = all.first { $0.protocol == .inet } ?? all[0]
                return try Flow.connect(to: address, from: target.source, environment: environment, makeRoom: makeRoom)
            }
            completion(flow.mapError { TargetDialer.refusal($0, target) })
        }
    }
}
