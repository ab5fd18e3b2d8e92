/// The rows of the node network are made from its typed values, and nothing is read back from them.
extension RouteRow {
    package init(inNodeNetwork destination: String, via: Via?, problem: NodeNetworkProblem?) {
        self.init(
            destination: destination, kind: .nodeNetwork, via: via, state: problem?.kind.state ?? .ok, reason: problem?.message)
    }

    package init(_ status: NodeAddressStatus) {
        self.init(inNodeNetwork: status.address, via: status.carrier?.via, problem: status.problem)
    }
}

extension NodeAddressStatus.Carrier {
    fileprivate var via: RouteRow.Via {
        switch self.role {
        case .controller: .server(self.name)
        case .worker: .client(self.name)
        case .ordinaryNode: .ordinaryNode(self.name)
        }
    }
}

extension NodeNetworkProblem.Kind {
    fileprivate var state: RouteRow.State {
        switch self {
        case .sideEffect, .interfaceRole, .distantLANHost, .wrongInternalIP, .onTrial, .ordinaryNode, .noServer, .strayNode,
            .unknown:
            .ok
        case .notCarried, .offline: .offline
        case .outOfReach, .refusedPort, .guarded, .refusedNeighbours, .refusedStrangers: .refused
        }
    }
}
