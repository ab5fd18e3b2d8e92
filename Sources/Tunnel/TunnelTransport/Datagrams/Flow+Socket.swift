import Glibc
import NIOCore
import TunnelWire

/// Flows that have a connected socket of their own.
extension Flow {
    /// Connects a new socket to the first of `addresses` that has a route.
    ///
    /// - Parameters:
    ///   - source: an address to send from, which may be foreign. Needs CAP_NET_ADMIN.
    ///   - header: sent in each datagram, before its payload.
    ///   - onOtherSender: gets the datagrams that TPROXY delivers to the socket from another address than the connected one.
    ///   - makeRoom: called to end some flows if they have used up their share of the file descriptors.
    static func connect(
        to addresses: [SocketAddress], from source: SocketAddress?, header: ByteBuffer? = nil, environment: TransportEnvironment,
        onOtherSender: ((ByteBuffer, SocketAddress) -> Void)? = nil, makeRoom: () -> Void
    ) throws(IOError) -> Flow {
        let socket = FlowSocket(
            to: addresses, from: source, header: header, lease: try FlowSocketLease(makeRoom: makeRoom), environment: environment)
        socket.onOtherSender = onOtherSender
        try socket.connectNext()
        let flow = Flow(environment: environment, output: socket.send)
        socket.flow = flow
        flow.whenClosed(socket.close)
        return flow
    }
}

/// A flow's connected socket. UDP has no handshake that would tell which address of a name works, so until the target has
/// answered, "port unreachable" moves the flow on to the next one.
private final class FlowSocket {
    /// Nil after `close`.
    var flow: Flow?
    var onOtherSender: ((ByteBuffer, SocketAddress) -> Void)?
    private var socket: UDPSocket?
    private var untried: ArraySlice<SocketAddress>
    /// Kept while there is another address to send it to.
    private var lastDatagram: ByteBuffer?
    private var isAnswered = false
    private let source: SocketAddress?
    private let header: ByteBuffer?
    private var lease: FlowSocketLease?
    private let environment: TransportEnvironment

    /// Flows may be many, so a larger datagram is not kept.
    private static let largestKept = 2_048

    init(
        to addresses: [SocketAddress], from source: SocketAddress?, header: ByteBuffer?, lease: FlowSocketLease,
        environment: TransportEnvironment
    ) {
        self.untried = addresses[...]
        self.source = source
        self.header = header
        self.lease = lease
        self.environment = environment
    }

    /// Throws the first address's error if none can be used.
    func connectNext() throws(IOError) {
        var failure: IOError?
        self.socket.take()?.close()
        while let address = self.untried.popFirst() {
            do {
                try self.connect(to: address)
                return
            } catch { failure = failure ?? error }
        }
        throw failure ?? IOError(errnoCode: ECONNREFUSED, reason: "connect")
    }

    private func connect(to address: SocketAddress) throws(IOError) {
        let socket = try UDPSocket(for: address, environment: self.environment)
        guard !DescriptorReserve.holds(socket.descriptor) else { throw DescriptorReserve.refusal }
        if let source = self.source { try socket.bind(to: source, isTransparent: true) }
        try socket.connect(to: address)
        try socket.read { datagram, envelope in
            guard let onOtherSender = self.onOtherSender, let sender = envelope.source, sender != address else {
                return self.received(datagram)
            }
            onOtherSender(datagram, sender)
        } onError: {
            self.failed($0)
        }
        self.socket = socket
    }

    func close() {
        self.socket.take()?.close()
        self.flow = nil
        self.lease = nil
    }

    func send(_ payload: ByteBuffer) {
        guard let socket = self.socket else { return }
        if !self.untried.isEmpty {
            self.lastDatagram = payload.readableBytes <= Self.largestKept ? ByteBuffer(bytes: payload.readableBytesView) : nil
        }
        var datagram = self.header ?? payload
        if self.header != nil { datagram.writeImmutableBuffer(payload) }
        if !DatagramMessages.send(datagram, on: socket.descriptor) { self.failed(errno) }
    }

    private func received(_ datagram: ByteBuffer) {
        if !self.isAnswered {
            self.isAnswered = true
            self.untried = []
            self.lastDatagram = nil
            self.flow?.onTargetState?(nil)
        }
        self.flow?.send(datagram)
    }

    /// An ICMP error reports the loss of an earlier datagram. If the port is closed, the next flow may find another target.
    private func failed(_ code: CInt) {
        if code == ECONNREFUSED, (try? self.connectNext()) != nil {
            if let datagram = self.lastDatagram.take() {
                self.send(datagram)
                return
            }
        } else if code == ECONNREFUSED {
            self.flow?.onTargetState?(UDPSocket.closedPort)
            self.flow?.close()
        }
        self.environment.metrics.datagrams.dropped(.socket)
    }
}
