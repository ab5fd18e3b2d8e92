import Settings
import TLSAPI
import TLSBoringSSL
import TLSOpenSSL

extension TLSProviderName {
    /// The library that this name selects.
    package var library: any TLSProvider {
        switch self {
        case .openssl: OpenSSLProvider()
        case .boringssl: BoringSSLProvider()
        }
    }

    /// For `--version`: one line for each provider.
    package static var versions: String {
        Self.allCases.map { "tls.provider \($0.rawValue)\($0 == .default ? " (default)" : ""): \($0.library.version)" }
            .joined(separator: "\n")
    }
}
