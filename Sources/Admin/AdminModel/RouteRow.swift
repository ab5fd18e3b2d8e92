/// A row of `/v1/routes`: on a server, where the egress listener sends a destination; on a client, what is intercepted.
package struct RouteRow: Codable, Sendable, Equatable {
    package enum Kind: String, Codable, Sendable {
        /// A Node's name, one of its addresses, and its podCIDR.
        case node, address, pods
        /// An entry of a client's `addresses` or `routes`.
        case route
        /// An entry of `server.egress.direct`.
        case direct
        case intercept
        /// A podCIDR or kubelet of the pod network, as this machine's Node reaches it.
        case podNetwork = "pod_network"
        /// An address or range of the node network.
        case nodeNetwork = "node_network"
        /// Between two workers, or from a server to a worker that it dials.
        case path
    }

    package enum State: String, Codable, Sendable {
        case ok, offline, refused
    }

    package var destination: String
    package var kind: Kind
    /// `null` if there is no route.
    @OrNull package var via: Via?
    package var state: State
    /// Why the state is not `ok`, or a path is not direct; left out otherwise.
    package var reason: String?
    /// What to do about a worker that cannot be dialled; left out otherwise.
    package var remedy: String?
    /// On a worker, for a direct path: the other worker's address that is in use, and why. Left out otherwise.
    package var address: String?
    package var choice: String?

    enum CodingKeys: String, CodingKey { case destination, kind, via, state, reason, remedy, address, choice }

    package init(destination: String, kind: Kind, via: Via? = nil, state: State = .ok, reason: String? = nil) {
        self.destination = destination
        self.kind = kind
        self._via = OrNull(wrappedValue: via)
        self.state = state
        self.reason = reason
    }
}

extension RouteRow {
    /// A path between two workers.
    /// - Parameter problem: why it is not direct; nil if it is.
    package init(path destination: String, problem: String?) {
        self.init(destination: destination, kind: .path, via: problem == nil ? .direct : .servers, reason: problem)
    }
}

extension RouteRow {
    package mutating func markOffline(_ worker: String) {
        self.state = .offline
        self.reason = "\(worker) is offline"
    }

    /// The text for a table's last column.
    package var note: String? { self.reason ?? self.address.map { "at \($0): \(self.choice ?? "")" } }

    /// The client through which the destination is reached; nil if there is none.
    package var client: String? {
        guard case .client(let name)? = self.via else { return nil }
        return name
    }
}
