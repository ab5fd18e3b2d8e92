import Addresses
import ClusterRecords
import Kubernetes

/// Decides how a worker's `NodeMove` follows what its Node and its client are seen to do. Pure.
struct MoveReview {
    /// What this server knows of the worker's client.
    enum Client {
        case absent
        case withoutNodeNetwork
        /// The client is on trial.
        case withNodeAddress
        /// The client has given up its own way. That happens at once if it, or one of its servers, runs 0.8.0.
        case worker
    }

    let worker: String
    let move: NodeMove?
    /// The Node that the record names, or else the one with the worker's name.
    let node: Node?
    let client: Client
    let isEnrolled: Bool
    /// Nil without the node network.
    let range: CIDR?

    /// What the record is to become; nil for none.
    var next: NodeMove? {
        if self.client == .worker, self.isEnrolled { return self.move?.entering(.moved) }
        guard let node else { return self.isEnrolled ? self.withoutNode : nil }
        switch (self.client, self.move?.phase) {
        case (.withoutNodeNetwork, nil) where self.range != nil: return NodeMove(.outside, node: self.worker, ownAddress: nil)
        case (.withoutNodeNetwork, .onTrial), (.withoutNodeNetwork, .moved), (.withoutNodeNetwork, .outside):
            return self.move?.entering(.outside)
        case (.withNodeAddress, _) where !self.hasOwnWay(node): return self.move?.entering(.moved)
        default: return self.move
        }
    }

    /// Whether the Node is as before its worker joined, so that servers reach it without that worker's client.
    var isBackToOwnWay: Bool {
        guard let move, move.phase != .moved, let address = move.ownAddress else { return false }
        return !self.isEnrolled && self.node?.internalIPv4 == address
    }

    /// A Node that was deleted has no way to keep, and registers again as a new worker's does.
    private var withoutNode: NodeMove? { self.client == .withNodeAddress ? self.move?.entering(.moved) : self.move }

    /// Some CNIs never follow the InternalIP, so after the trial only that counts.
    private func hasOwnWay(_ node: Node) -> Bool {
        let overlay: [IPAddress] = self.move?.hasPassed ?? false ? [] : node.overlayAddresses
        let addresses: [IPAddress] = [node.internalIPv4].compactMap(\.self) + overlay
        return addresses.contains { !(self.range?.contains($0) ?? false) }
    }
}
