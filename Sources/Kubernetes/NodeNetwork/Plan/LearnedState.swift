import Addresses

/// What a machine has found out by itself, and would be wrong without after a restart. It is stored beside the `NodeAssignment`.
package struct LearnedState: Sendable, Equatable {
    /// Those of this machine's Node. Sorted.
    var podCIDRs: [CIDR] = []

    // MARK: On a client

    /// The server through which a worker reaches `lan_hosts`. That one's conntrack knows its open connections.
    package internal(set) var gateway: String?
    /// The last default route that has carried a link to a private address.
    var provenDefaultRoute: DefaultRouteEntry?
    /// The last `NodeInput.Links.callers` of a dialled worker.
    package internal(set) var callers: Set<IPAddress> = []
    /// See `InheritedLANs`. Nil while the machine has not linked since it ran a version before 0.8.0.
    var inheritedLANs: [String]? = []

    // MARK: On a controller

    /// The private InternalIPs at which another controller has answered over this machine's default route. Sorted.
    var neighbours: [IPAddress] = []
    /// See `ListedPodPorts`.
    package internal(set) var podPorts: [Int] = []

    /// An answer says nothing of a controller that is gone, or once this one has moved.
    mutating func forgetNeighbours(between old: NodeAssignment?, and new: NodeAssignment) {
        if let before = old?.controller?.internalIP, let now = new.controller?.internalIP, before != now { self.neighbours = [] }
        self.neighbours.removeAll { !new.nonWorkers.contains($0) }
    }
}
