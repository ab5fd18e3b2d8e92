import Addresses
import Daemon
import Identity
import NIOCore
import NodeNetwork
import Settings
import StateFiles
import Support
import TLSProviders
import TunnelSession
import TunnelTransport

/// Loads a client's token or certificates.
package enum ClientCredentials {
    /// How the client authenticates itself (a certificate if `tls` is set, otherwise the token) and verifies servers.
    package struct Proof: Sendable {
        /// When its own certificate and its CA expire.
        let expiries: [CertificateExpiry]
        /// Verifies server certificates; nil with a token.
        let trust: CertificateTrust?
        /// The client's own certificate chain as PEM text; nil with a token.
        private let certificate: String?
        private let tls: TLSContext
        private let credential: DialerCredential
        private let pins: CertificatePins
        let proxy: ProxyPolicy
        private let frontCAs: FrontAuthorities
        private let frontHeaders: WebSocketHeaders.Resolved

        package init(_ settings: ClientSettings, _ configEnvironment: ConfigEnvironment) throws {
            self.pins = CertificatePins(try settings.serverPins.map { try CertificateFingerprint($0.description) })
            (self.tls, self.credential, self.expiries, self.trust, self.certificate) = try ClientCredentials.load(
                settings, configEnvironment)
            self.proxy = try StartupError.naming("client.proxy_password_file") {
                try settings.proxy.policy(in: configEnvironment)
            }
            self.frontCAs = try StartupError.naming("client.websocket_ca_file") {
                try settings.websocketCAFile.map(FrontAuthorities.init(file:)) ?? FrontAuthorities()
            }
            self.frontHeaders = try StartupError.naming("client.websocket_headers") {
                try settings.websocketHeaders.resolved(in: configEnvironment)
            }
        }

        /// Nil with a certificate.
        var key: AuthenticationKey? { if case .token(let key) = self.credential { key } else { nil } }

        /// Takes effect with the next dial.
        func applyToFronts() {
            self.frontCAs.install()
            self.frontHeaders.install()
        }

        /// The configuration keys whose files have other contents than those that `old` was loaded from.
        func changedKeys(since old: Proof) -> [String] {
            var keys: [String] = []
            if case .token(let key) = self.credential, case .token(let oldKey) = old.credential, key != oldKey {
                keys.append("client.token")
            }
            if self.certificate != old.certificate { keys.append("client.tls.certificate") }
            if self.trust?.version.authorities != old.trust?.version.authorities { keys.append("client.tls.ca") }
            if self.proxy != old.proxy { keys.append("client.proxy") }
            if self.frontCAs != old.frontCAs { keys.append("client.websocket_ca_file") }
            if self.frontHeaders != old.frontHeaders { keys.append("client.websocket_headers") }
            return keys
        }

        func requestLink(_ settings: ClientSettings) -> RequestLink {
            var link = RequestLink(name: settings.name, credential: self.credential, tls: self.tls, pins: self.pins)
            link.serverName = settings.serverName
            link.uplink = settings.uplink
            link.frontTimeout = settings.dialTimeout
            return link
        }

        package func dialer(
            _ settings: ClientSettings, party: LocalParty, eventLoop: any EventLoop, localAddress: SocketAddress? = nil
        ) -> LinkDialer {
            var dialer = LinkDialer(
                eventLoop: eventLoop, tls: self.tls, party: party, credential: self.credential, pins: self.pins,
                connectTimeout: .nanoseconds(settings.dialTimeout.wholeNanoseconds))
            dialer.uplink = localAddress.map { Uplink(address: $0) } ?? settings.uplink
            dialer.serverName = settings.serverName
            dialer.proxy = settings.isDialled ? .direct : self.proxy
            return dialer
        }
    }

    private static func load(
        _ settings: ClientSettings, _ configEnvironment: ConfigEnvironment
    ) throws -> (TLSContext, DialerCredential, [CertificateExpiry], CertificateTrust?, certificate: String?) {
        if let files = settings.tls {
            let certificate = try ServerCertificate.load(
                certificate: files.certificate, key: files.key, credentials: configEnvironment.credentialsDirectory)
            guard let authority = try StateFile.read(files.ca, as: .open) else {
                throw StartupError("client.tls.ca: \(files.ca) does not exist; copy ca.crt from the servers", .configuration)
            }
            let trust = try CertificateTrust(authority, rules: files.rules, own: certificate)
            let expiries = [certificate.expiry, trust.expiry].compactMap(\.self)
            return (try self.context(settings, certificate, trust), .certificate, expiries, trust, certificate.certificatePEM)
        }
        guard let source = settings.token else {
            throw StartupError("client.token_file: no token is configured; write token_file or tls", .configuration)
        }
        let token = try StartupError.naming("client.\(source.key)") {
            try Token(try source.read(in: configEnvironment).reveal(), allowWeak: settings.allowWeakToken)
        }
        return (try self.context(settings, nil, nil), .token(AuthenticationKey(token, for: .clientToken)), [], nil, nil)
    }

    private static func context(
        _ settings: ClientSettings, _ certificate: ServerCertificate?, _ trust: CertificateTrust?
    ) throws -> TLSContext {
        try StartupError.naming("client.tls") {
            try TLSContext.dialer(certificate: certificate, trust: trust, provider: settings.tlsProvider)
        }
    }
}

extension ClientSettings {
    package var uplink: Uplink {
        let source: SocketAddress? = self.sourceAddress.flatMap { try? SocketAddress(ipAddress: "\($0)", port: 0) }
        var uplink = Uplink(address: source, interface: self.interface)
        if let node = self.kubernetes, node.nodeNetwork.isEnabled { uplink.mark = LinkMark.usable(node.intercept) }
        return uplink
    }
}
