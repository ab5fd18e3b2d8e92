import Netlink
import Settings

/// A protocol, and for TCP and UDP its destination ports.
struct Traffic: Sendable, Hashable {
    let transport: Statement.Transport
    let ports: ClosedRange<Int>?

    init(_ transport: Statement.Transport, _ ports: ClosedRange<Int>? = nil) {
        self.transport = transport
        self.ports = ports
    }

    /// TCP and UDP for each range of a list such as `allow_ports`.
    static func of(_ ranges: some Sequence<PortRange>) -> [Traffic] {
        ranges.sorted { ($0.first, $0.last) < ($1.first, $1.last) }.flatMap { range in
            [Traffic(.tcp, range.first...range.last), Traffic(.udp, range.first...range.last)]
        }
    }

    func includes(udpPort port: Int) -> Bool { self.transport == .udp && self.ports?.contains(port) ?? true }

    /// The parts that remain without the other's ports.
    func subtracting(_ other: Traffic) -> [Traffic] {
        guard let ports, let removed = other.ports, other.transport == self.transport, ports.overlaps(removed) else {
            return [self]
        }
        let parts: [(first: Int, last: Int)] = [
            (ports.lowerBound, removed.lowerBound - 1), (removed.upperBound + 1, ports.upperBound),
        ]
        return parts.filter { $0.first <= $0.last }.map { Traffic(self.transport, $0.first...$0.last) }
    }

    var match: Ruleset.Rule { [.transport(self.transport)] + (self.ports.map { [.destinationPort($0)] } ?? []) }

    /// The match for the port that a connection had before DNAT.
    var originalMatch: Ruleset.Rule { [.transport(self.transport)] + (self.ports.map { [.originalDestinationPort($0)] } ?? []) }
}

/// What workers may send to any Node.
package enum AdmittedTraffic {
    /// Flannel's and Cilium's VXLAN, Calico's VXLAN, and Geneve.
    package static let overlayPorts: [Int] = [8_472, 4_789, 6_081]
    /// Kubernetes' default NodePort range. NodePorts lead to pods, which the overlay reaches anyway.
    static let serviceNodePorts: ClosedRange<Int> = 30_000...32_767
    /// BGP, Cilium's health checks, Typha, the apiserver and the kubelet.
    static let nodePorts: [Int] = [179, 4_240, 5_473, 6_443, 10_250]
    static let dnsPort: Int = 53
    static let dns: [Traffic] = [.udp, .tcp].map { Traffic($0, Self.dnsPort...Self.dnsPort) }

    static let overlays: [Traffic] = Self.overlayPorts.map { Traffic(.udp, $0...$0) } + [Traffic(.ipip)]

    static let usual: [Traffic] =
        Self.overlays + Self.nodePorts.map { Traffic(.tcp, $0...$0) } + [
            Traffic(.tcp, Self.serviceNodePorts), Traffic(.udp, Self.serviceNodePorts), Traffic(.icmp), Traffic(.icmpv6),
        ]
}
