import NIOCore
import TunnelSession
import TunnelWire

/// What takes the datagrams of a `Flow`: its session, or another flow.
protocol FlowCarrier: AnyObject {
    func flow(_ id: StreamID, read datagram: ByteBuffer)
    func flowClosed(_ id: StreamID)
    /// Whether the session has stopped responding, or its peer is leaving.
    var isFailing: Bool { get }
}

/// The local end of a UDP flow: the datagrams between one source and one destination. Bound to its event loop.
///
/// A flow has no socket of its own. A listener, a dialer or a relay feeds it through `send`, and takes what arrives through
/// `output`.
package final class Flow: LocalEnd {
    package var transport: TransportProtocol { .udp }
    package var lease: AnyObject?
    package var onEarlyEnd: (() -> Void)?
    /// Whether the flow may leave a failing session, so that its next datagram opens a new one. Nil at the answering end.
    package var mayMove: (() -> Bool)?
    package internal(set) var localAddress: SocketAddress?
    /// At a target's socket: called with nil at its first answer, and with the reason if its port is closed.
    package var onTargetState: ((_ failure: String?) -> Void)?
    /// Whether it leads to a stream of another session in this process.
    let isRelay: Bool

    /// Payload bytes from and to the local program, for status.
    private(set) var bytesRead: UInt64 = 0
    private(set) var bytesWritten: UInt64 = 0

    let environment: TransportEnvironment
    private var output: ((ByteBuffer) -> Void)?
    private var onClose: [() -> Void] = []
    /// Where its datagrams go: its stream, or while it is being opened, the latest attempt.
    private var route: (carrier: any FlowCarrier, id: StreamID)?
    private var isAttached = false
    private var backlog: DatagramBacklog?

    /// - Parameter output: takes each datagram from the tunnel, and must not keep its buffer.
    init(environment: TransportEnvironment, isRelay: Bool = false, output: @escaping (ByteBuffer) -> Void) {
        self.environment = environment
        self.isRelay = isRelay
        self.output = output
    }

    private var isClosed: Bool { self.output == nil }

    /// Calls `body` once when the flow ends for any reason.
    package func whenClosed(_ body: @escaping () -> Void) {
        if self.isClosed { body() } else { self.onClose.append(body) }
    }

    // MARK: The local side

    /// Sends a datagram into the tunnel. The buffer is not kept.
    package func send(_ datagram: ByteBuffer) {
        self.leaveFailingSession()
        guard !self.isClosed else {
            self.environment.metrics.datagrams.dropped(.noFlow)
            return
        }
        self.bytesRead += UInt64(datagram.readableBytes)
        if let route = self.route {
            route.carrier.flow(route.id, read: datagram)
            return
        }
        if self.backlog == nil { self.backlog = DatagramBacklog(self.environment) }
        self.backlog?.append(datagram)
    }

    /// A stream must wait for its session to resume, but a flow has nothing to lose by starting again elsewhere.
    func leaveFailingSession() {
        if self.isAttached, let mayMove = self.mayMove, let route = self.route, route.carrier.isFailing, mayMove() {
            self.close()
        }
    }

    /// Ends the flow and its stream.
    func close() {
        guard !self.isClosed else { return }
        let route = self.route.take()
        let onClose = self.onClose
        self.output = nil
        self.onClose = []
        self.backlog = nil
        self.lease = nil
        self.mayMove = nil
        self.onTargetState = nil
        for body in onClose { body() }
        if self.isAttached, let route { route.carrier.flowClosed(route.id) }
        self.onEarlyEnd.take()?()
    }

    package func abandon() {
        self.onEarlyEnd = nil
        self.close()
    }

    // MARK: The session's side

    /// Sends datagrams on a stream that is still being opened. Each goes on one attempt only, so none arrives twice.
    func sendEarly(to carrier: any FlowCarrier, as id: StreamID) {
        guard !self.isClosed else { return }
        self.route = (carrier, id)
        self.backlog.take()?.drain { carrier.flow(id, read: $0) }
    }

    /// Keeps datagrams for the next attempt, if they were going to this one.
    func stopSendingEarly(to carrier: any FlowCarrier) {
        if self.route?.carrier === carrier { self.route = nil }
    }

    func attach(to carrier: any FlowCarrier, as id: StreamID) {
        guard !self.isClosed else {
            carrier.flowClosed(id)
            return
        }
        self.onEarlyEnd = nil
        self.isAttached = true
        self.sendEarly(to: carrier, as: id)
    }

    func deliver(_ datagram: ByteBuffer) {
        guard let output = self.output else {
            self.environment.metrics.datagrams.dropped(.noFlow)
            return
        }
        self.bytesWritten += UInt64(datagram.readableBytes)
        output(datagram)
    }
}
