import Addresses
import Settings
import TunnelWire

extension HostPort {
    /// Nil if the address is invalid here, such as a name that is too long.
    package init?(_ address: PeerAddress) {
        guard let value = Self.server(address.text) else { return nil }
        self = value
    }

    package var peerAddress: PeerAddress {
        PeerAddress(host: self.webSocketPath == nil ? "\(self.host)" : "\(self)", port: UInt16(clamping: self.port))
    }
}
