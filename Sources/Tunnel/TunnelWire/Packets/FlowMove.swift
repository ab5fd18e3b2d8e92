import NIOCore

/// FLOW_MOVE: a flow changes between a session's main link and its lane. Both get one, in the flow's order.
package struct FlowMove: WirePayload, Equatable {
    package enum Edge: UInt8, Sendable {
        /// On the connection that the flow leaves, after its last packet there.
        case end = 0
        /// On the other. The packets that follow must wait for the end.
        case begin = 1
    }

    package static let frameType = FrameType.flowMove

    /// ``Packet/flow``, which both ends therefore compute alike.
    package var flow: UInt32
    /// Counts the sender's moves, and pairs the two edges.
    package var serial: UInt64
    package var edge: Edge

    package init(_ edge: Edge, flow: UInt32, serial: UInt64) {
        self.flow = flow
        self.serial = serial
        self.edge = edge
    }

    package func write(into buffer: inout ByteBuffer) { buffer.writeMultipleIntegers(self.flow, self.serial, self.edge.rawValue) }

    package init(reading buffer: inout ByteBuffer) throws(WireError) {
        self.flow = try buffer.readWire(UInt32.self, "flow")
        self.serial = try buffer.readWire(UInt64.self, "serial")
        guard let edge = Edge(rawValue: try buffer.readWire(UInt8.self, "edge")) else {
            throw WireError(.malformed, "unknown edge of a move")
        }
        self.edge = edge
    }
}
