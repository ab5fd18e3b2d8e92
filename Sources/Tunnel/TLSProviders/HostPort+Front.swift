import Addresses
import Settings
import Synchronization
import TunnelTransport

extension HostPort {
    /// The `front` of a dialer for this address; nil unless it is a WebSocket URL.
    package var front: LinkFront? {
        guard self.webSocketPath != nil else { return nil }
        return { base in
            WebSocketConnector(base: base, url: self, headers: installedHeaders.withLock { $0.values }) {
                try FrontTLS.add(to: $0, host: self.host, peer: "front")
            }
        }
    }
}

private let installedHeaders = Mutex(WebSocketHeaders.Resolved())

extension WebSocketHeaders.Resolved {
    /// Makes this process send them to every front, in place of those that were installed before.
    package func install() { installedHeaders.withLock { $0 = self } }
}

extension LinkDialer {
    /// This dialer for one address as it was configured or learned: with the front that it needs, if any, and with `NO_PROXY`
    /// applied to it.
    package func through(_ address: HostPort) -> LinkDialer {
        var dialer = self
        dialer.front = address.front
        dialer.proxy = self.proxy.decided(for: address.host)
        return dialer
    }
}
