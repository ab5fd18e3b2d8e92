import NIOCore
import TunnelWire

/// The bounds of what peers tell each other of the registry.
package enum RegistryLimits {
    /// Servers in one digest, or with a part in one delta.
    package static let owners = 256
    /// One entry as it travels: key, version and record. The record of the largest REGISTER there can be (64 KiB: 1 024
    /// exposures with names of 59 bytes and fixed ports) takes 56 100 bytes, because names travel packed; with the header
    /// of its part and of its message it stays below the 64 KiB of a frame.
    package static let entry = 56_832
    /// The highest version and generation: far beyond any real one, far below an overflow.
    package static let number = UInt64(1) << 62
}

extension ByteBuffer {
    /// What only goes up by one: a generation, a version, an epoch.
    package mutating func readClusterNumber(_ what: StaticString) throws(WireError) -> UInt64 {
        let number = try self.readWire(UInt64.self, what)
        guard number <= RegistryLimits.number else { throw WireError(.malformed, "\(what) \(number) is beyond any real one") }
        return number
    }
}
