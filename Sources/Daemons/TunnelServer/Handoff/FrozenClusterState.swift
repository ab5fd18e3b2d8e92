import Daemon
import NIOCore
import TunnelTransport
import TunnelWire

extension HandoffKind {
    /// A part of what `cluster.state` would hold if the disk had kept up. They follow the header.
    static let clusterState = HandoffKind(rawValue: 0x8307)
}

extension HandoffOutput {
    mutating func append(clusterState bytes: [UInt8]) throws {
        for start in stride(from: 0, to: bytes.count, by: HandoffFormat.recordPayload) {
            try self.append(HandoffRecord(.clusterState, ByteBuffer(bytes: bytes[start...].prefix(HandoffFormat.recordPayload))))
        }
    }
}

extension IncomingHandoff {
    /// Empty if the previous process has passed none.
    func clusterState() throws -> ByteBuffer {
        var input: HandoffInput = try self.input(ServerThaw.kinds)
        var state = ByteBuffer()
        _ = try input.next()
        while let record = try input.next(), record.kind == .clusterState { state.writeImmutableBuffer(record.payload) }
        return state
    }
}
