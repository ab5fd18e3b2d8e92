import Crypto

/// Checksums of what is kept on disk.
package enum Digest {
    /// The 32 bytes of SHA-256 (FIPS 180-4).
    package static func sha256(_ bytes: some Sequence<UInt8>) -> [UInt8] { Array(SHA256.hash(data: Array(bytes))) }

    /// The same as 64 hex digits, as `sha256sum` prints it.
    package static func sha256Text(_ bytes: some Sequence<UInt8>) -> String { Hex.text(Self.sha256(bytes)) }
}
