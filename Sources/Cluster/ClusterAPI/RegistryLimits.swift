import NIOCore
import TunnelWire

/// The size limits of registry messages.
package enum RegistryLimits {
    /// Servers in one digest, or with a part in one delta.
    package static let owners = 256
    /// One encoded entry: key, version and record. The record of the largest possible REGISTER (64 KiB: 1 024 exposures with
    /// names of 59 bytes and fixed ports) takes 56 100 bytes, because names are packed. With the part and message headers it
    /// still fits a 64 KiB frame.
    package static let entry = 56_832
    /// The highest version and generation: far beyond any real one, far below an overflow.
    package static let number = UInt64(1) << 62
}

extension ByteBuffer {
    /// Reads a counter such as a generation, version or epoch, and rejects values that could overflow.
    package mutating func readClusterNumber(_ what: StaticString) throws(WireError) -> UInt64 {
        let number = try self.readWire(UInt64.self, what)
        guard number <= RegistryLimits.number else { throw WireError(.malformed, "\(what) \(number) is out of range") }
        return number
    }
}
