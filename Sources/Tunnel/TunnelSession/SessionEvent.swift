import NIOCore
import TunnelWire

/// An event decoded from the link.
package enum SessionEvent: Sendable {
    /// The peer requests a stream and has been sent ACCEPTED. Respond with `opened` or `refuse`.
    case open(StreamID, Open)
    /// The peer has received our OPEN and is processing it.
    case accepted(StreamID)
    /// Our stream is open: data may flow.
    case opened(StreamID)
    /// The peer refused our stream; it has been removed.
    case refused(StreamID, Refusal)
    /// Bytes for the local program. Call `consumed` when they are written.
    case data(StreamID, ByteBuffer)
    /// A datagram of a flow, possibly empty. It may arrive before the flow is answered.
    case datagram(StreamID, ByteBuffer)
    case packet(Packet)
    case flowMove(FlowMove)
    /// The peer has finished sending on the stream.
    case finished(StreamID)
    /// The peer reset the stream; it has been removed.
    case reset(StreamID, ResetCode)
    case control(ControlMessage)
    /// The peer closes the link.
    case closed(Close)
}

/// An event caused by a timeout.
package enum TimerEvent: Equatable, Sendable {
    /// Nothing was received within the heartbeat timeout. Close the link; the session waits for another.
    case linkSilent
    /// No new link came within the resume window: the session is over.
    case resumeExpired
}
