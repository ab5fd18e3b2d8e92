/// The problems in REGISTERED that a client acts on.
///
/// The frame has no code for them, and released clients recognise them by these texts, so those are part of the protocol.
package enum PortProblem: Sendable {
    /// Not a refusal: the problem ends by itself when the cluster has a leader.
    case awaitsLeader
    /// The fixed port is another exposure's, or is reserved for one.
    case taken
    /// Not a refusal either: the server listens, but another program's DNAT takes the connections.
    case diverted

    package static let awaitsLeaderText = "waiting for the cluster leader to assign a port"
    private static let divertedWords = "another program's DNAT rule takes "
    private static let heldWords = " belongs to exposure "
    private static let reservedWords = " is reserved for client "

    package static func text(port: String, heldBy exposure: String) -> String { "port \(port)\(self.heldWords)\(exposure)" }

    package static func text(port: String, reservedFor client: String) -> String { "port \(port)\(self.reservedWords)\(client)" }

    package static func text(diverted address: String) -> String {
        "\(self.divertedWords)\(address), as k3s does for Traefik, or a hostPort; free that port, or map another"
    }

    /// Returns nil for any other problem.
    package init?(_ text: String) {
        if text == Self.awaitsLeaderText {
            self = .awaitsLeader
        } else if text.contains(Self.heldWords) || text.contains(Self.reservedWords) {
            self = .taken
        } else if text.hasPrefix(Self.divertedWords) {
            self = .diverted
        } else {
            return nil
        }
    }
}
