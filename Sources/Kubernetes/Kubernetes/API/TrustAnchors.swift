import Foundation
import NIOSSL

extension NIOSSLCertificate {
    /// OpenSSL's trust settings in DER, with the one purpose `serverAuth` (1.3.6.1.5.5.7.3.1).
    private static let trustedForServers: [UInt8] = [
        0x30, 0x0C, 0x30, 0x0A, 0x06, 0x08, 0x2B, 0x06, 0x01, 0x05, 0x05, 0x07, 0x03, 0x01,
    ]

    /// The certificates of a cluster's authority, each of which ends a chain, as it does for kubectl and the kubelet.
    ///
    /// BoringSSL goes on to a self-signed root unless a certificate has trust settings, and NIOSSL has no option for partial chains.
    package static func trustAnchors(inPEM bytes: [UInt8]) throws -> [NIOSSLCertificate] {
        try Self.fromPEMBytes(bytes).flatMap { certificate in
            let body: String = Data(try certificate.toDERBytes() + Self.trustedForServers)
                .base64EncodedString(options: [.lineLength64Characters, .endLineWithLineFeed])
            return try Self.fromPEMBytes(
                Array("-----BEGIN TRUSTED CERTIFICATE-----\n\(body)\n-----END TRUSTED CERTIFICATE-----\n".utf8))
        }
    }
}
