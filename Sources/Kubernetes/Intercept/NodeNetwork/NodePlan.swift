import Addresses
import AdminModel
import Settings

/// Decides the routes and routing rules of one machine in the node network. Pure.
package struct NodePlan: Sendable {
    package enum Side: Sendable, Equatable {
        case server
        /// With the ports at which the client dials its servers and its proxy.
        case worker(linkPorts: Set<Int>)
    }

    let assignment: NodeAssignment
    let side: Side
    let intercept: InterceptSettings
    /// The device itself is not among them.
    private let host: HostNetworks

    /// They tell this daemon's routes in the main table from other programs'.
    static let (metric, fallbackMetric): (UInt32, UInt32) = (17_000, 17_001)
    /// Just after interception's rule.
    static let (exemptionPriority, lookupPriority, endPriority): (UInt32, UInt32, UInt32) = (91, 92, 93)
    private static let dnsPort = 53

    package init(_ assignment: NodeAssignment, side: Side, intercept: InterceptSettings, host: HostNetworks) {
        (self.assignment, self.side, self.intercept, self.host) = (assignment, side, intercept, host)
    }

    /// Why the machine cannot have its address; nil if it can.
    package var problem: String? {
        Self.overlap(of: CIDR(self.assignment.address), with: self.host).map { "the node address \($0)" }
    }

    /// Nil if the range is clear of the host's networks.
    package static func overlap(of range: CIDR, with host: HostNetworks) -> String? {
        host.ranges.filter(range.overlaps).min { $0.length < $1.length }.map {
            "\(range) overlaps this machine's network \($0); choose another node_cidr"
        }
    }

    /// The mark of a worker's connections to Services whose endpoints are at `hosts`.
    var mark: UInt32 { self.intercept.mark == .max ? .max - 1 : self.intercept.mark + 1 }

    /// Without the host's own networks.
    var ranges: [CIDR] {
        let networks = Array(self.host.ranges)
        return self.assignment.ranges.flatMap { $0.subtracting(networks) }
    }

    /// The hosts that a worker reaches through the device, besides those in `ranges`.
    private var routedHosts: [IPAddress] {
        guard self.side != .server else { return [] }
        return self.assignment.hosts.filter { !self.isHostsOwn($0) && !self.isInRanges($0) }
    }

    private func isInRanges(_ address: IPAddress) -> Bool { self.assignment.ranges.contains { $0.contains(address) } }

    private func isOwnAddress(_ address: IPAddress) -> Bool { self.host.addresses.contains { $0.address == address } }

    private func isHostsOwn(_ address: IPAddress) -> Bool { self.host.gateways.contains(address) || self.isOwnAddress(address) }

    private func interface(onLinkWith address: IPAddress) -> UInt32? {
        self.host.addresses.filter { $0.subnet.contains(address) }.map(\.interface).min()
    }

    /// The interfaces that lead to a router, and so to other machines rather than to pods.
    var uplinks: [UInt32] {
        let routers = self.host.gateways.subtracting(self.host.addresses.map(\.address))
        return Set(routers.compactMap(self.interface(onLinkWith:))).sorted()
    }

    /// The controller that carries a server's packets while its device has no carrier.
    var fallback: (gateway: IPAddress, interface: UInt32)? {
        self.assignment.fallbacks.lazy.filter { !self.isOwnAddress($0) }
            .compactMap { gateway in self.interface(onLinkWith: gateway).map { (gateway, $0) } }.first
    }

    /// The source of a server's own packets. Calico drops tunnelled packets from any other address than a Node's.
    var source: IPAddress {
        self.assignment.internalIP.flatMap { own in self.host.addresses.contains { $0.address == own } ? own : nil }
            ?? self.assignment.address
    }

    static func table(_ intercept: InterceptSettings) -> UInt32 { UInt32(intercept.routeTable) + 1 }

    func routes(through interface: UInt32) -> [Route] {
        let (ranges, source) = (self.ranges, self.source)
        var routes = ranges.map {
            Route(destination: $0, table: Route.mainTable, metric: Self.metric, interface: interface, source: source)
        }
        if let (gateway, lan) = self.fallback {
            routes += ranges.map {
                Route(
                    destination: $0, table: Route.mainTable, metric: Self.fallbackMetric, interface: lan, gateways: [gateway],
                    source: source)
            }
        }
        return routes
            + self.routedHosts.map {
                Route(
                    destination: CIDR($0), table: Self.table(self.intercept), metric: Self.metric, interface: interface,
                    source: source)
            }
    }

    /// The hosts' table applies to whatever has no source yet, has the node address, or is forwarded. So the replies of a
    /// connection that came in over the host's own network go back the same way, and ARP and `rp_filter` see nothing unusual.
    ///
    /// The links must not enter the device that they carry, and neither must the DNS queries that they wait for.
    var rules: [RoutingRule] {
        guard case .worker(let ports) = self.side else { return [] }
        let lookUp = RoutingRule.Action.lookUp(table: Self.table(self.intercept))
        return [RoutingRule(priority: Self.endPriority, action: .nothing)]
            + ports.union([Self.dnsPort]).sorted().map {
                RoutingRule(priority: Self.exemptionPriority, action: .goto(Self.endPriority), destinationPort: $0)
            }
            + [
                RoutingRule(priority: Self.lookupPriority, action: lookUp, source: CIDR(.any)),
                RoutingRule(priority: Self.lookupPriority, action: lookUp, source: CIDR(self.assignment.address)),
                RoutingRule(priority: Self.lookupPriority, action: lookUp, isForForwarding: true),
                RoutingRule(priority: Self.lookupPriority, action: lookUp, mark: self.mark, mask: .max),
            ]
    }

    /// A reason in a row that is `ok` is a side effect that the operator should know.
    var rows: [RouteRow] {
        func row(_ destination: some CustomStringConvertible, via: String?, _ reason: String? = nil) -> RouteRow {
            RouteRow(
                destination: "\(destination)", kind: .nodeNetwork, via: via, state: via == nil ? .refused : .ok, reason: reason)
        }
        let isExposed = self.fallback == nil && !self.assignment.fallbacks.isEmpty
        let exposure = "no other controller is on this machine's subnet, so it reaches no worker while its server is down"
        var rows = [row(self.assignment.address, via: "local", isExposed ? exposure : nil)]
        for range in self.assignment.ranges {
            let routed = range.subtracting(Array(self.host.ranges))
            rows += routed.isEmpty ? [] : [row(range, via: "tunnel")]
            rows += range.subtracting(routed).map {
                row(
                    $0, via: nil,
                    "this machine's own network takes precedence, so the Nodes in it are out of reach; choose another node_cidr")
            }
        }
        guard self.side != .server else { return rows }
        return rows
            + self.assignment.hosts.filter { !self.isInRanges($0) }.map { host in
                guard !self.isHostsOwn(host) else {
                    return row(host, via: nil, "it is this machine's own address or gateway, so that Node is out of reach")
                }
                let hidden =
                    "it is also in this machine's LAN: new connections to it reach the Node, not a neighbour with that address"
                return row(host, via: "tunnel", self.interface(onLinkWith: host) == nil ? nil : hidden)
            }
    }
}
