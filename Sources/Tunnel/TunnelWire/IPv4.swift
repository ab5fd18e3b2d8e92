/// What the code for packets needs of IPv4.
package enum IPv4 {
    /// Without options.
    package static let headerLength: Int = 20
    package static let icmp: UInt8 = 1
    package static let ipip: UInt8 = 4
    package static let tcp: UInt8 = 6
    package static let udp: UInt8 = 17

    /// In one's complement (RFC 1071), four bytes at a time.
    package static func sum(_ bytes: UnsafeRawBufferPointer, plus initial: Int = 0) -> UInt16 {
        var sum: Int = initial
        let words: Int = bytes.count / 4
        for word in 0..<words { sum &+= Int(bytes.loadUnaligned(fromByteOffset: 4 &* word, as: UInt32.self).bigEndian) }
        for offset in 4 * words..<bytes.count { sum += Int(bytes[offset]) << (offset.isMultiple(of: 2) ? 8 : 0) }
        while sum > 0xffff { sum = (sum & 0xffff) + (sum >> 16) }
        return UInt16(sum)
    }
}
