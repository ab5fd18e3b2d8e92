import COpenSSL
import TLSAPI

/// Parses PEM text into OpenSSL's objects, which live for the duration of a closure.
enum PEM {
    /// `body` gets at least one certificate.
    static func withCertificates(_ pem: [UInt8], _ body: ([OpaquePointer]) throws -> Void) throws {
        let certificates = try self.reading(pem) { bio in
            Array(sequence(state: ()) { _ in PEM_read_bio_X509(bio, nil, self.noPassphrase, nil) })
        }
        defer { certificates.forEach(X509_free) }
        // The end of the text is reported as an error too.
        let last = ERR_peek_last_error()
        let isAtEnd = ERR_GET_LIB(last) == ERR_LIB_PEM && ERR_GET_REASON(last) == PEM_R_NO_START_LINE
        try ErrorQueue.require(isAtEnd && !certificates.isEmpty, to: "read a certificate")
        ErrorQueue.clear()
        try body(certificates)
    }

    static func withPrivateKey(_ pem: [UInt8], _ body: (OpaquePointer) throws -> Void) throws {
        guard let key = try self.reading(pem, { PEM_read_bio_PrivateKey($0, nil, self.noPassphrase, nil) }) else {
            throw ErrorQueue.failure(to: "read the private key")
        }
        defer { EVP_PKEY_free(key) }
        try body(key)
    }

    /// Without a callback, OpenSSL would prompt on the terminal.
    private static let noPassphrase: @convention(c) (UnsafeMutablePointer<CChar>?, CInt, CInt, UnsafeMutableRawPointer?) -> CInt =
        {
            _, _, _, _ in -1
        }

    private static func reading<Value>(_ pem: [UInt8], _ body: (OpaquePointer) -> Value) throws -> Value {
        try pem.withUnsafeBytes { bytes in
            guard let bio = BIO_new_mem_buf(bytes.baseAddress, CInt(clamping: bytes.count)) else {
                throw ErrorQueue.failure(to: "read PEM text")
            }
            defer { BIO_free(bio) }
            return body(bio)
        }
    }
}
