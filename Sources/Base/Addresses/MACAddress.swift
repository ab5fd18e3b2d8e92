/// An Ethernet address.
package struct MACAddress: Hashable, Sendable {
    /// The first two bytes.
    package let prefix: UInt16
    /// The other four.
    package let suffix: UInt32

    package init(prefix: UInt16, suffix: UInt32) {
        self.prefix = prefix
        self.suffix = suffix
    }

    /// Nil unless there are six.
    package init?(_ bytes: ArraySlice<UInt8>?) {
        guard let bytes, bytes.count == 6 else { return nil }
        let number: UInt64 = bytes.reduce(0) { $0 << 8 | UInt64($1) }
        self.init(prefix: UInt16(number >> 32), suffix: UInt32(truncatingIfNeeded: number))
    }

    package var bytes: [UInt8] {
        withUnsafeBytes(of: self.prefix.bigEndian) { Array($0) } + withUnsafeBytes(of: self.suffix.bigEndian) { Array($0) }
    }

    /// Whether it names one device.
    package var isUnicast: Bool { self.prefix & 0x0100 == 0 && (self.prefix, self.suffix) != (0, 0) }
}
