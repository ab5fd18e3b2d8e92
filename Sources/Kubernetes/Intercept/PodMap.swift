import Addresses
import TunnelWire

/// Looks up the routes of the pod network by address.
package struct PodMap: Sendable {
    package private(set) var ranges: [CIDR: PodRoute] = [:]
    package private(set) var kubelets: [HostPort: PodRoute] = [:]
    /// The prefix lengths in use; there are few.
    private var lengths: Set<Int> = []

    /// Skips routes whose destination is malformed.
    package init(_ routes: some Sequence<PodRoute>) {
        for route in routes {
            if let range = CIDR(route.destination) {
                self.ranges[range] = route
                self.lengths.insert(range.length)
            } else if let kubelet = HostPort(route.destination), kubelet.address != nil {
                self.kubelets[kubelet] = route
            }
        }
    }

    /// The podCIDR that contains an address.
    package func range(of address: IPAddress) -> (range: CIDR, route: PodRoute)? {
        for length in self.lengths {
            let range = CIDR(around: address, length: length)
            if let route = self.ranges[range] { return (range, route) }
        }
        return nil
    }

    func ranges(overlapping other: CIDR) -> [CIDR] {
        // Most of a machine's networks are single addresses, and with IPVS there is one for each Service.
        guard self.lengths.allSatisfy({ $0 <= other.length }) else { return self.ranges.keys.filter(other.overlaps) }
        return self.lengths.map { CIDR(around: other.network, length: $0) }.filter { self.ranges[$0] != nil }
    }

    package func route(to target: HostPort) -> PodRoute? { self.kubelets[target] ?? target.address.flatMap(self.range)?.route }
}

extension Open {
    /// Nil unless the destination is a valid address or host name.
    package var target: HostPort? {
        guard case .address(let host, let port) = self.destination else { return nil }
        return Host(host).flatMap { HostPort(host: $0, port: Int(port)) }
    }
}

extension Destination {
    package init(_ target: HostPort) { self = .address(host: target.host.description, port: UInt16(target.port)) }
}
