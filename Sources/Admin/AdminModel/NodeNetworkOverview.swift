/// `GET /v1/node-network` of a server: how it reaches the other machines. This grows with the cluster, and so is not part of the
/// status, which the web page fetches every second.
package struct NodeNetworkOverview: Codable, Sendable, Equatable {
    /// Those of IPv4 come first.
    package var addresses: [NodeAddressStatus]
    /// The tunnelled Nodes that the apiserver reaches only through the egress selector, sorted.
    package var needingEgress: [String]

    private enum CodingKeys: String, CodingKey { case addresses, needingEgress }

    package init(addresses: [NodeAddressStatus], needingEgress: [String]) {
        self.addresses = addresses
        self.needingEgress = needingEgress
    }
}

/// An address of another machine in the node network.
package struct NodeAddressStatus: Codable, Sendable, Equatable {
    package struct Carrier: Codable, Sendable, Equatable {
        package var role: NodeNetworkStatus.Role
        package var name: String

        private enum CodingKeys: String, CodingKey { case role, name }

        package init(_ role: NodeNetworkStatus.Role, _ name: String) {
            self.role = role
            self.name = name
        }
    }

    package var address: String
    package var ipv6: Bool
    /// The machine whose daemon takes its packets; left out if there is none.
    package var carrier: Carrier?
    package var problem: NodeNetworkProblem?

    private enum CodingKeys: String, CodingKey { case address, ipv6, carrier, problem }

    package init(_ address: String, isIPv6: Bool = false, carrier: Carrier? = nil) {
        self.address = address
        self.ipv6 = isIPv6
        self.carrier = carrier
    }

    package func with(_ kind: NodeNetworkProblem.Kind, _ message: String?) -> NodeAddressStatus {
        var status: NodeAddressStatus = self
        status.problem = message.map { NodeNetworkProblem(kind, about: self.address, isIPv6: self.ipv6, $0) }
        return status
    }

    /// The carrier's name, if that is a worker.
    package var worker: String? { self.carrier?.role == .worker ? self.carrier?.name : nil }

    /// Whether its worker takes packets, be the address its Node's InternalIP or not.
    package var isOfOnlineWorker: Bool { self.worker != nil && self.problem?.kind != .offline }
}
