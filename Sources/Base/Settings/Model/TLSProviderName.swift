import Glibc

/// `tls.provider`: the library that encrypts links and the egress listener.
package enum TLSProviderName: String, Sendable, CaseIterable {
    case boringssl, openssl

    /// OpenSSL 3.0 is slower, and has no post-quantum key exchange (docs/reference/tls.md).
    private static let preferred = TLSProviderName.boringssl

    package static let `default`: TLSProviderName = {
        #if FAULTS
        // Lets any test suite run with the other provider.
        if getenv("GOTUNNEL_OTHER_TLS_PROVIDER") != nil { return preferred == .openssl ? .boringssl : .openssl }
        #endif
        return preferred
    }()
}
