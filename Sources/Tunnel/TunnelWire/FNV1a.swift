/// The 64-bit FNV-1a hash (RFC 9923). Its values are on the wire, so it must not change.
package enum FNV1a {
    /// - Parameter start: an earlier result, to continue that hash.
    @inlinable package static func hash(_ bytes: some Sequence<UInt8>, from start: UInt64 = 0xCBF2_9CE4_8422_2325) -> UInt64 {
        bytes.reduce(start) { ($0 ^ UInt64($1)) &* 0x100_0000_01B3 }
    }
}
