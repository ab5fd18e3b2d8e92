import Identity
import Settings
import TunnelTransport

/// The contexts of links, by the name of their provider.
extension TLSContext {
    /// See ``TLSContext/init(accepting:trust:acceptsPeers:library:)``.
    package static func acceptor(
        _ certificate: ServerCertificate, trust: CertificateTrust?, acceptsPeers: Bool = false,
        provider: TLSProviderName = .default
    ) throws -> TLSContext {
        try TLSContext(accepting: certificate, trust: trust, acceptsPeers: acceptsPeers, library: provider.library)
    }

    /// See ``TLSContext/init(dialing:trust:library:)``.
    package static func dialer(
        certificate: ServerCertificate? = nil, trust: CertificateTrust? = nil, provider: TLSProviderName = .default
    ) throws -> TLSContext {
        var context = try TLSContext(dialing: certificate, trust: trust, library: provider.library)
        context.proxyTLS = { try FrontTLS.add(to: $0, host: $1, peer: "proxy") }
        return context
    }
}
