import Addresses
import Enrolment
import Identity
import Provisioning
import Settings
import TLSProviders
import TunnelClient
import TunnelTransport
import TunnelWire

/// Lets a setup command reach the servers as the worker's daemon does.
extension Installation {
    /// The learned addresses, which are the most recent, then the configured ones and those of an unfinished join.
    var knownAddresses: [PeerAddress] {
        guard role == .client else { return [] }
        let pending: [HostPort] = PendingJoin(pendingJoin)?.addresses.compactMap { HostPort.server($0) } ?? []
        return (GotunnelClient.learnedAddresses(stateDirectory: stateDirectory) + serverAddresses + pending).map(\.peerAddress)
    }

    /// - Parameter proxy: by default the configured one.
    func enrolmentClient(proxy: ProxySettings? = nil) throws -> EnrolmentClient {
        let settings: ProxySettings = role == .client ? proxy ?? self.proxy : .direct
        // The daemon reports a file that is unusable.
        websocketCAFile.flatMap { try? FrontAuthorities(file: $0) }?.install()
        try? websocketHeaders?.resolved(in: ConfigSource.configEnvironment).install()
        return EnrolmentClient(tls: try .dialer(), proxy: try settings.policy(in: ConfigSource.configEnvironment))
    }
}

extension SetupRecord {
    /// The service does not inherit this environment, so the CAs that it adds are kept for a worker that has a `wss://` address
    /// or an `https://` proxy.
    /// - Parameter newProxy: one that is not in the record yet.
    func websocketCAFromEnvironment(newProxy: ProxyURL? = nil) -> String? {
        let isProxyHTTPS = (newProxy ?? proxy.flatMap { try? ProxyURL($0) })?.scheme == .https
        guard addresses.contains(where: { $0.contains("://") }) || isProxyHTTPS else { return nil }
        return FrontAuthorities.added(by: ConfigSource.configEnvironment.environment)
    }
}
