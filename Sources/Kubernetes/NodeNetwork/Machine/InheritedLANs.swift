import Addresses
import Netlink
import Settings

/// The migration from before version 0.8.0, when a client let the machines on most of its interfaces into the cluster.
///
/// The interfaces that were open get the role `lan` once, so that the upgrade cuts nothing off. No interface that was closed is
/// opened. A worker that reaches its servers by `eth0`, and has 192.168.50.1/24 and no router on `eth1`, goes on admitting the
/// machines behind `eth1`. If those are strangers, they keep their access until `kubernetes.interfaces` lists `eth1` as
/// `outside`.
enum InheritedLANs {
    /// Blocks.
    static func find(_ input: NodeInput, _ facts: [MachineFacts]) -> [String] {
        Self.select(input, facts) { address in
            // The lookup fails if there is no route.
            let route: Route? = try? Route.lookUp(address, MachineSurvey.exemptFlow)
            return route?.interface.flatMap { facts[0].interfaceNames[$0] }
        }
    }

    /// Sorted. Pure.
    /// - Parameter interface: the one by which this machine reaches an address.
    static func select(_ input: NodeInput, _ facts: [MachineFacts], interface: (IPAddress) -> String?) -> [String] {
        let entries: [InterfaceRoles.Entry] = InterfaceRoles(input, facts).entries
        // A caller in a connected subnet counted as a reverse proxy in the worker's own LAN, if there was another way out.
        let hasRouter: Bool = entries.contains { $0.reason == .router }
        let isCalledFromLAN: Bool = input.links.callers.contains { facts[0].networks.interface(onLinkWith: $0) != nil }
        let callers: [IPAddress] = hasRouter && isCalledFromLAN ? [] : Array(input.links.callers)
        let closed = Set((input.links.addresses + callers).compactMap(interface))
        return entries.filter { $0.isConnected && $0.reason == .unknown && !closed.contains($0.name) }.map(\.name)
    }
}
