import Addresses
import AdminModel
import Settings

/// One thing that the device carries, leaves out or has refused, and what is wrong with it.
package struct NodeRoute: Sendable, Equatable {
    package enum Destination: Sendable, Equatable {
        /// This machine's node address.
        case own(IPAddress)
        /// A range of the workers, or on a worker another Node, that is meant to enter the device.
        case range(CIDR)
        case node(IPAddress)
        /// The same, left to this machine's own network.
        case excludedRange(CIDR)
        case excludedNode(IPAddress)
        /// A controller forwards to it, or a worker reaches it through one.
        case lanHost(LANHost, via: RouteRow.Via)
        /// This machine reaches the LAN host by itself.
        case ownLANHost(LANHost)
        /// The guard has dropped packets for it.
        case guarded(IPAddress)
        /// A port or an interface.
        case other(String, via: RouteRow.Via?)
    }

    package let destination: Destination
    package let problem: NodeNetworkProblem?

    package init(_ destination: Destination) {
        self.destination = destination
        self.problem = nil
    }

    /// - Parameter message: nil if there is no such problem.
    package init(_ destination: Destination, _ kind: NodeNetworkProblem.Kind, _ message: String?) {
        self.destination = destination
        self.problem = message.map { NodeNetworkProblem(kind, about: destination.shown.text, isIPv6: destination.isIPv6, $0) }
    }

    /// A failure to carry it outweighs a side effect of carrying it.
    init(_ destination: Destination, failure: String?, sideEffect: String?) {
        self.init(destination, failure == nil ? .sideEffect : .notCarried, failure ?? sideEffect)
    }

    package var row: RouteRow {
        let (text, via): (String, RouteRow.Via?) = self.destination.shown
        return RouteRow(inNodeNetwork: text, via: via, problem: self.problem)
    }
}

extension NodeRoute.Destination {
    var isIPv6: Bool {
        switch self {
        case .own(let address), .node(let address), .excludedNode(let address), .guarded(let address): address.isIPv6
        case .range(let range), .excludedRange(let range): range.network.isIPv6
        case .lanHost, .ownLANHost, .other: false
        }
    }

    fileprivate var shown: (text: String, via: RouteRow.Via?) {
        switch self {
        case .own(let address): ("\(address)", .local)
        case .range(let range): ("\(range)", .tunnel)
        case .node(let address): ("\(address)", .tunnel)
        case .excludedRange(let range): ("\(range)", nil)
        case .excludedNode(let address): ("\(address)", nil)
        case .lanHost(let host, let via): ("\(host)", via)
        case .ownLANHost(let host): ("\(host)", .ownRoute)
        case .guarded(let address): ("\(address)", .guard)
        case .other(let text, let via): (text, via)
        }
    }
}
