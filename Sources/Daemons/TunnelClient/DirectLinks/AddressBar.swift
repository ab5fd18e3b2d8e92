import Settings
import TunnelWire

/// Why one of another worker's addresses is not dialled for a while.
enum AddressBar: Equatable, CustomStringConvertible {
    /// A link to it runs through the device of one of the two workers.
    case loop
    case avoidedNetwork
    /// Another site's machine has the address, and its handshake has failed for this reason.
    case stranger(String)
    /// The other worker has closed a link with CLOSE(forbidden) and this reason.
    case refused(String)

    /// The other worker recognises a loop by this text, so it is part of the protocol and must never change.
    private static let loopOnWire = "it leads through gotunnel0, as inside a VPN that runs over the node network"

    /// Returns nil for a CLOSE that bars nothing.
    init?(_ close: Close) {
        guard close.code == .forbidden else { return nil }
        self = close.reason == Self.loopOnWire ? .loop : .refused(close.reason)
    }

    /// The frame that asks the other worker to bar this one's address too.
    var close: Close { Close(.forbidden, self == .loop ? Self.loopOnWire : self.description) }

    var description: String {
        switch self {
        case .loop: "it leads through \(NodeNetworkSettings.interface), as inside a VPN that runs over the node network"
        case .avoidedNetwork: "the link is in avoid_networks"
        case .stranger(let reason), .refused(let reason): reason
        }
    }
}
