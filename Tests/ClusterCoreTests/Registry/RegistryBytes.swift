import ClusterCore
import NIOCore
import TunnelWire

extension RegistryMessage {
    /// The size on the wire, in bytes.
    var encodedLength: Int {
        var buffer = ByteBuffer()
        self.write(into: &buffer)
        return buffer.readableBytes
    }
}
