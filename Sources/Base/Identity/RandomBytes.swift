extension RandomNumberGenerator {
    /// `count` random bytes; the same ones for the same generator state on every machine.
    package mutating func bytes(_ count: Int) -> [UInt8] {
        // Eight at a time: the system's generator makes a system call for each number.
        var bytes: [UInt8] = []
        bytes.reserveCapacity(count)
        while bytes.count < count { withUnsafeBytes(of: self.next().littleEndian) { bytes += $0.prefix(count - bytes.count) } }
        return bytes
    }
}
