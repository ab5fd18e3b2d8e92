import Glibc
import NIOCore

/// Receives UDP for one forward, mapped port or interception, and sorts it into flows by source and destination. Bound to the
/// event loop of the sessions that the flows will use.
package final class DatagramListener {
    private struct Key: Hashable {
        let source: SocketAddress
        let destination: SocketAddress
    }

    package let localAddress: SocketAddress?
    private let socket: UDPSocket
    private let isTransparent: Bool
    private let environment: TransportEnvironment
    private let onFlow: (Flow, _ source: SocketAddress, _ destination: SocketAddress) -> Void
    private var flows: [Key: Flow] = [:]

    /// Listens on `address` until `close`.
    ///
    /// - Parameters:
    ///   - inherited: a socket from the previous process. It is closed unless it is a UDP socket bound to `address`.
    ///   - isTransparent: for TPROXY. Each flow then gets a socket that is bound to the address which its source asked for.
    ///   - onFlow: called with each new flow, which it must pass to an opener or abandon.
    package init(
        _ address: SocketAddress, inherited: CInt? = nil, isTransparent: Bool = false, environment: TransportEnvironment,
        onFlow: @escaping (Flow, _ source: SocketAddress, _ destination: SocketAddress) -> Void
    ) throws(IOError) {
        let old = inherited.map { UDPSocket(adopting: $0, environment: environment) }.flatMap {
            Self.isUDP($0.descriptor) && ListeningSocket.address(of: $0.descriptor) == address ? $0 : nil
        }
        self.socket = if let old { old } else { try UDPSocket(for: address, environment: environment) }
        // Both, because an IPv6 socket also receives IPv4.
        try self.socket.set(SOL_IP, IP_RECVORIGDSTADDR)
        if address.protocol == .inet6 { try self.socket.set(SOL_IPV6, IPV6_RECVORIGDSTADDR) }
        if old == nil { try self.socket.bind(to: address, isTransparent: isTransparent) }
        self.localAddress = ListeningSocket.address(of: self.socket.descriptor)
        self.isTransparent = isTransparent
        self.environment = environment
        self.onFlow = onFlow
        try self.socket.read(onDatagram: { self.received($0, $1) })
    }

    /// A close-on-exec duplicate of the descriptor, on which datagrams keep queueing after `close`.
    package func duplicate() -> CInt? { SocketCookie.duplicate(self.socket.descriptor) }

    /// Stops listening. Its flows end, because their replies would need the socket.
    package func close() {
        self.socket.close()
        for flow in self.flows.values { flow.close() }
    }

    private func received(_ datagram: ByteBuffer, _ envelope: DatagramMessages.Envelope) {
        guard let source = envelope.source, let destination = envelope.destination ?? self.localAddress else { return }
        self.dispatch(datagram, to: Key(source: source, destination: destination))
    }

    private func dispatch(_ datagram: ByteBuffer, to key: Key) {
        self.flows[key]?.leaveFailingSession()
        if let flow = self.flows[key] {
            flow.send(datagram)
            return
        }
        guard let flow = try? self.makeFlow(key) else {
            self.environment.metrics.datagrams.dropped(.noFlow)
            return
        }
        self.flows[key] = flow
        flow.localAddress = key.destination.unmapped
        flow.whenClosed { self.flows[key] = nil }
        self.onFlow(flow, key.source.unmapped, key.destination.unmapped)
        flow.send(datagram)
    }

    private func makeFlow(_ key: Key) throws(IOError) -> Flow {
        guard self.isTransparent else { return Flow(environment: self.environment) { self.reply($0, key) } }
        return try Flow.connect(to: [key.source.unmapped], from: key.destination.unmapped, environment: self.environment) {
            // If a source port reaches one pod both directly and by a ClusterIP, conntrack gives the second flow another port. It
            // does so only after TPROXY has chosen this socket.
            self.dispatch($0, to: Key(source: $1, destination: key.destination))
        } makeRoom: {
            // In hash order, so a source loses flows in proportion to how many it has.
            for flow in Array(self.flows.values.prefix(1 + self.flows.count / 16)) { flow.close() }
        }
    }

    /// Replies from the address that was asked, or the source would ignore it. A broadcast address cannot be a source.
    private func reply(_ datagram: ByteBuffer, _ key: Key) {
        let send = { DatagramMessages.send(datagram, on: self.socket.descriptor, to: key.source, from: $0) }
        if send(key.destination) || (errno != EAGAIN && send(nil)) { return }
        self.environment.metrics.datagrams.dropped(.socket)
    }

    private static func isUDP(_ descriptor: CInt) -> Bool {
        var type = CInt(0)
        var size = socklen_t(MemoryLayout<CInt>.size)
        return getsockopt(descriptor, SOL_SOCKET, SO_TYPE, &type, &size) == 0 && type == SOCK_DGRAM.rawValue
    }
}

extension SocketAddress {
    /// The IPv4 address if this is one in IPv6 form, as a dual-stack socket reports it.
    var unmapped: SocketAddress {
        guard case .v6(let v6) = self else { return self }
        let words = v6.address.sin6_addr.__in6_u.__u6_addr32
        guard (words.0, words.1, words.2) == (0, 0, UInt32(0xFFFF).bigEndian) else { return self }
        var v4 = sockaddr_in()
        v4.sin_family = sa_family_t(AF_INET)
        v4.sin_port = v6.address.sin6_port
        v4.sin_addr.s_addr = words.3
        return SocketAddress(v4, host: "")
    }
}
