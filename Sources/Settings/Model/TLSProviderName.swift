import Glibc

/// `tls.provider`: the library that encrypts links and the egress listener.
package enum TLSProviderName: String, Sendable, CaseIterable {
    case boringssl, openssl

    private static let preferred = TLSProviderName.openssl

    package static let `default`: TLSProviderName = {
        #if FAULTS
        // Lets any test suite run with the other provider.
        if getenv("GOTUNNEL_OTHER_TLS_PROVIDER") != nil { return preferred == .openssl ? .boringssl : .openssl }
        #endif
        return preferred
    }()
}
