import Identity
import NIOCore
import Support
import TunnelWire

extension ByteBuffer {
    package mutating func writeKey(_ key: AuthenticationKey) {
        self.writeWireText(key.tokenID)
        self.writeBytes(key.reveal())
    }

    package mutating func readKey() throws(WireError) -> AuthenticationKey {
        AuthenticationKey(
            tokenID: try self.readWireText("token id"), revealed: try self.readWireBytes(AuthenticationKey.length, "key"))
    }

    /// Milliseconds since 1970.
    mutating func writeTimestamp(_ time: Timestamp) { self.writeInteger(time.milliseconds) }

    mutating func readTimestamp() throws(WireError) -> Timestamp {
        let milliseconds = try self.readWire(Int64.self, "time")
        guard (0..<1 << 48).contains(milliseconds) else { throw WireError(.malformed, "the time is out of range") }
        return Timestamp(milliseconds: milliseconds)
    }
}
