import NIOCore

/// HEARTBEAT: the dialer's timing, which the acceptor adopts. Sent on every link, so that a handoff need not keep it.
package struct HeartbeatTiming: WirePayload, Equatable {
    package static let frameType = FrameType.heartbeat

    package var intervalMilliseconds: UInt32
    package var timeoutMilliseconds: UInt32

    package init(intervalMilliseconds: UInt32, timeoutMilliseconds: UInt32) {
        self.intervalMilliseconds = intervalMilliseconds
        self.timeoutMilliseconds = timeoutMilliseconds
    }

    package func write(into buffer: inout ByteBuffer) {
        buffer.writeInteger(self.intervalMilliseconds)
        buffer.writeInteger(self.timeoutMilliseconds)
    }

    package init(reading buffer: inout ByteBuffer) throws(WireError) {
        self.intervalMilliseconds = try buffer.readWire(UInt32.self, "heartbeat interval")
        self.timeoutMilliseconds = try buffer.readWire(UInt32.self, "heartbeat timeout")
    }
}
