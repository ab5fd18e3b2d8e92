import Addresses
import Netlink
import Settings

/// The addresses whose routes matter to the node network. It tells the kernel's events that need a new survey from the many that
/// do not, such as a pod's start or a BGP update. Pure.
struct Watchlist: Sendable {
    let ranges: RangeSet

    init(_ input: NodeInput) {
        let assignments: [NodeAssignment] = [input.assignment, input.assignment.ipv6].compactMap(\.self)
        var addresses: [IPAddress] = assignments.flatMap(\.nonWorkers) + input.links.addresses + input.assignment.closedOverlays
        addresses += AddressFamily.all(hasIPv6: true).map(\.anyOnTheInternet)
        var ranges: [CIDR] = assignments.flatMap(\.ranges) + input.assignment.lanHosts.map(\.range) + input.statedPodCIDRs
        if input.isWorker { ranges += input.assignment.serviceRanges + input.offers.map(\.subnet) }
        self.ranges = RangeSet(ranges + addresses.map { CIDR($0) })
    }

    func includes(_ route: Route) -> Bool { route.table != Route.localTable && self.ranges.overlaps(route.destination) }

    /// - Parameters:
    ///   - facts: of the last survey, for each family.
    ///   - device: its index at that time.
    func needsSurvey(after event: RoutingEvent, facts: [MachineFacts], device: UInt32?) -> Bool {
        switch event {
        case .rule: return true
        case .sysctl(let interface): return interface == nil || interface == device
        case .address(let address, _) where address.interface == device: return true
        case .interface(let interface) where MachineFacts.TunnelDevice(interface) != nil: return true
        case .interface(let interface) where facts.contains(where: { Self.matters(interface.name, to: $0) }): return true
        case .interface(let port) where facts.contains(where: { Self.mayChangeRoleOfBridge(port, $0) }): return true
        case .route(let route, _) where self.includes(route): return true
        case .route(let route, _) where facts.contains(where: { Self.leadsToCiliumsPods(route, $0) }): return true
        case .address, .interface, .route: return facts.contains { $0.networks.areChanged(by: event) }
        }
    }

    /// A further veth does not change a bridge of containers.
    private static func mayChangeRoleOfBridge(_ port: Interface, _ facts: MachineFacts) -> Bool {
        guard let bridge = port.master.flatMap({ facts.interfaceNames[$0] }), KnownInterface.named(bridge) == nil else {
            return false
        }
        guard port.kind == "veth" else { return facts.containerBridges.contains(bridge) }
        return !facts.containerBridges.contains(bridge) && !facts.routerInterfaces.contains(bridge)
    }

    private static func leadsToCiliumsPods(_ route: Route, _ facts: MachineFacts) -> Bool {
        let isCiliums: Bool = route.interface.flatMap { facts.interfaceNames[$0] } == KnownInterface.ciliumHost
        return isCiliums && facts.networks.isRoute(route, aroundAddressOf: route.interface)
    }

    private static func matters(_ name: String, to facts: MachineFacts) -> Bool {
        let showsNewCNI: Bool = KnownInterface.showsOwnPools(name) && !facts.hasCNIWithOwnPools
        let isInFacts: Bool =
            facts.routerInterfaces.contains(name) || facts.tunnelDevices.contains { $0.name == name }
            || facts.routes.contains { $0.interfaces.contains(name) }
        return [NodeNetworkSettings.interface, KnownInterface.ciliumHost].contains(name) || KnownInterface.isLookalike(name)
            || showsNewCNI || isInFacts
    }
}

extension AddressFamily {
    /// No machine has a specific route to the listeners' address.
    var anyOnTheInternet: IPAddress { self.listenerAddress }
}
