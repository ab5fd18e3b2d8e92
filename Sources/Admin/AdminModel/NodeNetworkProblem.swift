/// Something about the node network that its operator should know.
package struct NodeNetworkProblem: Codable, Sendable, Equatable {
    package enum Kind: String, Codable, Sendable {
        /// The node network works, but hides something on this machine, or lacks a safeguard.
        case sideEffect = "side_effect"
        /// Packets that should enter the device do not, or no server takes them.
        case notCarried = "not_carried"
        /// Nodes cannot be reached until the operator acts.
        case outOfReach = "out_of_reach"
        /// An interface cannot have the role that the file states.
        case interfaceRole = "interface_role"
        /// This controller has no private route to an entry of `lan_hosts`.
        case distantLANHost = "distant_lan_host"
        /// The filter has refused workers' packets for a port.
        case refusedPort = "refused_port"
        /// The guard has dropped packets that would have left unencrypted.
        case guarded
        /// Packets were refused on an interface that may have the wrong role.
        case refusedNeighbours = "refused_neighbours"
        /// Strangers were refused, as they should be.
        case refusedStrangers = "refused_strangers"
        /// A worker takes no packets.
        case offline
        /// A worker's Node has another InternalIP than its node address.
        case wrongInternalIP = "wrong_internal_ip"
        /// A worker's `join` has not finished, so its Node keeps its own way to the cluster.
        case onTrial = "on_trial"
        /// An ordinary Node's client is not linked, or reports a problem.
        case ordinaryNode = "ordinary_node"
        /// A control plane Node runs no server.
        case noServer = "no_server"
        /// A Node has a worker's LAN address.
        case strayNode = "stray_node"
        /// A later version has written it.
        case unknown

        package init(from decoder: any Decoder) throws { self = Self(rawValue: try String(from: decoder)) ?? .unknown }
    }

    package var kind: Kind
    /// The address, range, port or interface.
    package var subject: String
    /// Whether the subject is an IPv6 address or range.
    package var ipv6: Bool
    package var message: String

    private enum CodingKeys: String, CodingKey { case kind, subject, ipv6, message }

    package init(_ kind: Kind, about subject: String, isIPv6: Bool = false, _ message: String) {
        self.kind = kind
        self.subject = subject
        self.ipv6 = isIPv6
        self.message = message
    }

    package var text: String { "\(self.subject): \(self.message)" }
}
