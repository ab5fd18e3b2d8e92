/// `node_network` in a daemon's status: this machine's own place in the node network. Programs decide by this, and never by the
/// rows of `/v1/routes`, which are worded for people.
package struct NodeNetworkStatus: Codable, Sendable, Equatable {
    package enum State: String, Codable, Sendable {
        /// The daemon runs without `node_network`.
        case off
        /// The device has no address yet, or no server has confirmed the stored one, or some IPv4 packets are not carried.
        case waiting
        /// The device is down, and waiting will not help.
        case refused
        case up
    }

    package enum Role: String, Codable, Sendable {
        case controller, worker
        case ordinaryNode = "ordinary_node"
    }

    /// An entry of `lan_hosts` that a controller forwards to, or that a worker reaches through a controller.
    package struct LANHost: Codable, Sendable, Equatable {
        package var range: String
        /// In JSON, each is its first and its last port.
        package var ports: [ClosedRange<Int>]
        /// False on a controller that has no private route there.
        package var routed: Bool

        private enum CodingKeys: String, CodingKey { case range, ports, routed }

        package init(range: String, ports: [ClosedRange<Int>], routed: Bool) {
            self.range = range
            self.ports = ports
            self.routed = routed
        }
    }

    /// Of the row, and of the finding, about a device that is down.
    package static let subject: String = "nodes"

    package var state: State
    /// Why the state is `waiting` or `refused`; left out otherwise.
    package var reason: String?
    /// Left out while the device is down, as is `address`.
    package var role: Role?
    package var address: String?
    /// Left out unless IPv6 is carried too.
    package var ipv6Address: String?
    /// The workers' ranges, as far as they are meant to enter the device.
    package var ranges: [String] = []
    /// On a worker: the addresses of the Nodes that are not workers, as far as they are meant to enter the device.
    package var nodes: [String] = []
    package var lanHosts: [LANHost] = []
    /// On a worker, also if the state is `off`.
    package var apiservers: [ApiserverStatus] = []
    package var problems: [NodeNetworkProblem] = []

    private enum CodingKeys: String, CodingKey {
        case state, reason, role, address, ipv6Address, ranges, nodes, lanHosts, apiservers, problems
    }

    package init(_ state: State, reason: String? = nil) {
        self.state = state
        self.reason = reason
    }

    /// Whether only packets from the node address enter the device.
    package var isOnTrial: Bool { self.problems.contains { $0.kind == .onTrial } }

    /// What keeps a device that has its address from being `up`. A Node works without IPv6.
    package var interruption: NodeNetworkProblem? { self.problems.first { $0.kind == .notCarried && !$0.ipv6 } }
}

/// An address at which a worker's programs may dial the apiserver.
package struct ApiserverStatus: Codable, Sendable, Equatable {
    package enum Way: String, Codable, Sendable {
        /// The client accepts the connections, and relays them to a healthy apiserver.
        case intercepted
        /// Its packets take the node network, to a healthy apiserver.
        case redirected
        /// Its packets take the node network, to that very controller.
        case tunnel
        /// The client leaves the address alone.
        case skipped
    }

    /// `host:port`.
    package var addr: String
    package var way: Way
    /// Where new connections go if it is `redirected`, as `host:port`; left out otherwise.
    package var target: String?
    /// Why it is skipped, or why its rules are not installed; left out otherwise.
    package var problem: String?

    private enum CodingKeys: String, CodingKey { case addr, way, target, problem }

    package init(addr: String, way: Way, target: String? = nil, problem: String? = nil) {
        self.target = target
        self.addr = addr
        self.way = way
        self.problem = problem
    }
}
