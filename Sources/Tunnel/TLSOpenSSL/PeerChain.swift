import COpenSSL

/// Takes the other end's chain out of the handshake, for a verifier that answers asynchronously.
///
/// libssl can suspend a client's handshake for the answer, but not a server's (SSL_CTX_set_cert_verify_callback(3)). A server
/// therefore lets the handshake finish, and `OpenSSLConnection` withholds its completion.
final class PeerChain {
    enum State {
        case absent
        /// DER, the leaf first.
        case unverified([[UInt8]])
        case accepted
        case rejected
    }

    var state = State.absent

    /// The index of an `SSL`'s application data, where its connection stores this object.
    static let slot: CInt = 0
    /// The minimum security bits of a key at each level of SSL_CTX_set_security_level(3).
    private static let securityBits: [CInt] = [0, 80, 112, 128, 192, 256]

    /// The callback that replaces libssl's verification.
    static func verify(_ store: OpaquePointer?) -> CInt {
        guard let ssl = OpaquePointer(X509_STORE_CTX_get_ex_data(store, SSL_get_ex_data_X509_STORE_CTX_idx())),
            let data = SSL_get_ex_data(ssl, self.slot)
        else { return 0 }
        let result = Unmanaged<PeerChain>.fromOpaque(data).takeUnretainedValue().verify(store, of: ssl)
        X509_STORE_CTX_set_error(store, result)
        return result == X509_V_OK ? 1 : 0
    }

    private func verify(_ store: OpaquePointer?, of ssl: OpaquePointer) -> CInt {
        switch self.state {
        case .accepted: return X509_V_OK
        case .rejected, .unverified: return X509_V_ERR_CERT_REJECTED
        case .absent:
            guard let leaf = X509_STORE_CTX_get0_cert(store) else { return X509_V_ERR_UNSPECIFIED }
            let sent = X509_STORE_CTX_get0_untrusted(store)
            let issuers = (0..<max(0, COpenSSL_sk_X509_num(sent))).compactMap { COpenSSL_sk_X509_value(sent, $0) }
                .filter { $0 != leaf }
            // The verification that this replaces would have applied the security level.
            guard Self.isStrongEnough(leaf, for: ssl) else { return X509_V_ERR_EE_KEY_TOO_SMALL }
            guard issuers.allSatisfy({ Self.isStrongEnough($0, for: ssl) }) else { return X509_V_ERR_CA_KEY_TOO_SMALL }
            self.state = .unverified(([leaf] + issuers).map(Self.der))
            return SSL_is_server(ssl) == 1 || COpenSSL_set_retry_verify(ssl) == 1 ? X509_V_OK : X509_V_ERR_UNSPECIFIED
        }
    }

    private static func isStrongEnough(_ certificate: OpaquePointer, for ssl: OpaquePointer) -> Bool {
        guard let key = X509_get0_pubkey(certificate) else { return false }
        let level = min(max(0, Int(SSL_get_security_level(ssl))), self.securityBits.count - 1)
        return EVP_PKEY_get_security_bits(key) >= self.securityBits[level]
    }

    /// Empty if it cannot be encoded.
    static func der(of certificate: OpaquePointer) -> [UInt8] {
        let length = Int(i2d_X509(certificate, nil))
        guard length > 0 else { return [] }
        return [UInt8](unsafeUninitializedCapacity: length) { buffer, count in
            var cursor = buffer.baseAddress
            count = max(0, Int(i2d_X509(certificate, &cursor)))
        }
    }
}
