import Addresses
import Netlink
import Settings

/// The addresses whose routes matter to the node network. It tells the kernel's events that need a new survey from the many that
/// do not, such as a pod's start or a BGP update. Pure.
struct Watchlist: Sendable {
    let ranges: RangeSet

    init(_ input: NodeInput) {
        let assignments: [NodeAssignment] = [input.assignment, input.assignment.ipv6].compactMap(\.self)
        var addresses: [IPAddress] = assignments.flatMap(\.hosts) + input.links.addresses + input.links.callers
        addresses += AddressFamily.all(hasIPv6: true).map(\.anyOnTheInternet)
        let ranges: [CIDR] = assignments.flatMap(\.ranges) + input.assignment.lanHosts.map(\.range)
        self.ranges = RangeSet(ranges + addresses.map { CIDR($0) })
    }

    func includes(_ route: Route) -> Bool { route.table != Route.localTable && self.ranges.overlaps(route.destination) }

    /// - Parameters:
    ///   - facts: of the last survey, for each family.
    ///   - device: its index at that time.
    func needsSurvey(after event: RoutingEvent, facts: [HostFacts], device: UInt32?) -> Bool {
        switch event {
        case .rule: return true
        case .sysctl(let interface): return interface == nil || interface == device
        case .address(let address, _) where address.interface == device: return true
        case .interface(let interface) where interface.cniSender != nil: return true
        case .interface(let interface) where facts.contains(where: { Self.matters(interface.name, to: $0) }): return true
        case .route(let route, _) where self.includes(route): return true
        case .address, .interface, .route: return facts.contains { $0.networks.areChanged(by: event) }
        }
    }

    private static func matters(_ name: String, to facts: HostFacts) -> Bool {
        let showsNewCNI: Bool =
            PodInterfaces.hasOwnPools(name) && !facts.interfaceNames.values.contains(where: PodInterfaces.hasOwnPools)
        return [NodeNetworkSettings.interface, PodInterfaces.ciliumHost].contains(name) || PodInterfaces.isLookalike(name)
            || showsNewCNI || facts.outerInterfaces.contains(name) || facts.routes.contains { $0.interfaces.contains(name) }
    }
}

extension AddressFamily {
    /// No machine has a specific route to the listeners' address.
    var anyOnTheInternet: IPAddress { self.listenerAddress }
}
