import Addresses
import Settings
import TunnelTransport

extension HostPort {
    /// The `front` of a dialer for this address; nil unless it is a WebSocket URL.
    package var front: LinkFront? {
        guard let path = self.webSocketPath else { return nil }
        return { base in
            WebSocketConnector(base: base, authority: self.authority, path: path) { try FrontTLS.add(to: $0, host: self.host) }
        }
    }
}

extension LinkDialer {
    /// This dialer, with the front that `address` needs, if any.
    package func through(_ address: HostPort) -> LinkDialer {
        var dialer = self
        dialer.front = address.front
        return dialer
    }
}
