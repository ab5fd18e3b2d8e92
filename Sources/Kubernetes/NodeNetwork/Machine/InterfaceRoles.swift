import Addresses
import Netlink
import Settings
import Support

/// The one answer to "where does this interface lead?", for both address families. Pure.
///
/// In doubt an interface is outside. If that is wrong, as for `eth1` with a NAS behind it, the NAS's connections into the cluster
/// are dropped, and `gotunnelctl routes` names the key that admits them. The opposite mistake would open the cluster in silence.
struct InterfaceRoles: Sendable, Equatable {
    /// Why an interface has its role. The first case that applies decides.
    enum Reason: Sendable, Equatable {
        case cni(KnownInterface.Owner)
        /// `kubernetes.interfaces` lists it.
        case stated
        /// The interface has a default route or a gateway. That outweighs the name of a container bridge: with `10.8.0.0/16 via
        /// 172.17.0.2 dev docker0`, a VPN in a container leads to other people's machines. If there are only containers after
        /// all, they are kept out of the cluster until `kubernetes.interfaces` lists the bridge.
        case router
        case runtime(KnownInterface.Owner)
        /// The interface has a part of this Node's pod range, as the bridge of an unknown CNI does. `OwnPodRanges` makes that
        /// guess.
        case podRange
        /// The interface encapsulates for other Nodes, as the overlay of an unknown CNI does: say, a VXLAN device that sends from
        /// the node address 198.19.0.7. If it is another program's, the machines behind it count as pods and may enter the
        /// cluster, until `kubernetes.interfaces` lists it as `outside`.
        case overlay
        /// A bridge whose ports all lead to containers, such as a Docker network with a name of its own.
        case containerBridge
        case unknown
    }

    struct Entry: Sendable, Equatable {
        let name: String
        let role: InterfaceRole
        let reason: Reason
        let hasRouter: Bool
        /// Whether it has an address or a router. A bridge's ports and a pod's veth have neither.
        let isConnected: Bool

        /// The role that the operator may well want in place of `outside`; nil if that is certain enough.
        var likelyRole: InterfaceRole? {
            if self.reason == .unknown { return .lan }
            return self.reason == .router && KnownInterface.named(self.name)?.purpose == .containers ? .containers : nil
        }
    }

    /// What nftables needs to know of the interfaces that match a pattern.
    struct Match: Sendable, Equatable {
        let pattern: InterfacePattern
        let role: InterfaceRole
        /// Only the table of names can tell that a CNI's interface leads to no other Node.
        let mayLeadToOtherNodes: Bool
    }

    /// Sorted by name, without loopback and the devices of gotunnel. A router's interface stays while the machine is offline.
    let entries: [Entry]
    /// The first that matches a name gives its role, and without one it is outside. The CNIs' patterns are always there, so a new
    /// pod needs no new rule, and an overlay is closed from its first packet on.
    private let matches: [Match]

    /// - Parameter facts: of each family; IPv4 comes first.
    init(_ input: NodeInput, _ facts: [MachineFacts]) {
        let stated: [Match] = input.statedRoles.sorted { InterfacePattern.isMoreSpecific($0.key, than: $1.key) }.map {
            Match(pattern: $0, role: $1, mayLeadToOtherNodes: $1 == .pods)
        }
        let routers = Set(facts.flatMap(\.routerInterfaces))
        let withDefaultRoute = Set(facts.flatMap(\.routes).filter(\.destination.isDefault).flatMap(\.interfaces))
        let withPodRange = Set(facts.flatMap(input.podRanges.interfaces))
        let overlays = Set(facts.flatMap { $0.interfacesToNodes(from: input.nodeAddresses) })

        // No slip in the file may open the cluster or switch the guard off, as `outside: [flannel.1]` or `lan: [e*]` would. So a
        // CNI's interface keeps its role, and one with a default route becomes inner only as `lan`, by its whole name.
        func statedRole(of name: String) -> InterfaceRole? {
            let role: InterfaceRole? = stated.first { $0.pattern.matches(name) }?.role
            guard withDefaultRoute.contains(name), role != .outside else { return role }
            return input.statedRoles[InterfacePattern(name)] == .lan ? .lan : nil
        }
        func classify(_ name: String) -> (InterfaceRole, Reason) {
            let known: KnownInterface? = KnownInterface.named(name)
            if let known, known.purpose != .containers {
                // `tun*` is meant for a VPN, and not for Calico's `tunl0`.
                let isDisowned: Bool = known.isShared && input.statedRoles[InterfacePattern(name)] != nil
                if !isDisowned { return (.pods, .cni(known.owner)) }
            }
            if let role = statedRole(of: name) { return (role, .stated) }
            if routers.contains(name) { return (.outside, .router) }
            if let known { return (.containers, .runtime(known.owner)) }
            if withPodRange.contains(name) { return (.pods, .podRange) }
            if overlays.contains(name) { return (.pods, .overlay) }
            if facts[0].containerBridges.contains(name) { return (.containers, .containerBridge) }
            return (.outside, .unknown)
        }

        let connected: Set<String> = routers.union(facts[0].addresses.compactMap { facts[0].interfaceNames[$0.interface] })
        let names: Set<String> = connected.union(facts[0].interfaceNames.values)
        self.entries = names.subtracting(["lo", NodeNetworkSettings.interface, NodeNetworkSettings.shortcutInterface]).sorted()
            .map { name in
                let (role, reason): (InterfaceRole, Reason) = classify(name)
                return Entry(
                    name: name, role: role, reason: reason, hasRouter: routers.contains(name),
                    isConnected: connected.contains(name))
            }
        self.matches = Self.matches(for: self.entries, stated: stated)
    }

    /// The patterns come in the order of `classify`. Before them stands, by its whole name, each interface to which they would
    /// give the wrong role, such as a VPN's `tun-de`, which matches kube-router's `tun-*`.
    private static func matches(for entries: [Entry], stated: [Match]) -> [Match] {
        let ofCNIs: [Match] = KnownInterface.ofPods.map {
            Match(pattern: $0.pattern, role: .pods, mayLeadToOtherNodes: $0.purpose == .overlay)
        }
        let patterns: [Match] = ofCNIs + stated
        let single: [Entry] = entries.filter { entry in
            entry.role != patterns.first { $0.pattern.matches(entry.name) }?.role ?? .outside
        }
        return single.map { Match(pattern: InterfacePattern($0.name), role: $0.role, mayLeadToOtherNodes: $0.role == .pods) }
            + patterns
    }

    func role(of name: String) -> InterfaceRole { self.matches.first { $0.pattern.matches(name) }?.role ?? .outside }

    /// The connected interfaces that have one of these roles. Sorted.
    func names(_ roles: InterfaceRole...) -> [String] {
        self.entries.filter { $0.isConnected && roles.contains($0.role) }.map(\.name)
    }

    /// Returns rules that tell the wanted interfaces from all others, including those that appear later.
    /// - Parameters:
    ///   - wanted: makes the rules for a pattern of wanted interfaces.
    ///   - exception: makes those for one that a later pattern would take by mistake, as `tun-*` takes a VPN's `tun-de`.
    func rules(
        where isWanted: (Match) -> Bool, wanted: (String) -> [Ruleset.Rule], exception: (String) -> [Ruleset.Rule]
    ) -> [Ruleset.Rule] {
        self.matches.enumerated().flatMap { index, match -> [Ruleset.Rule] in
            if isWanted(match) { return wanted("\(match.pattern)") }
            let isException: Bool = self.matches[index...].contains { isWanted($0) && $0.pattern.overlaps(match.pattern) }
            return isException ? exception("\(match.pattern)") : []
        }
    }
}

extension InterfaceRoles.Reason: CustomStringConvertible {
    var description: String {
        switch self {
        case .stated: "listed in kubernetes.interfaces"
        case .cni(let owner), .runtime(let owner): owner.rawValue
        case .router: "has a router"
        case .podRange: "has the pods' range"
        case .overlay: "leads to other Nodes"
        case .containerBridge: "has only containers"
        case .unknown: "not listed"
        }
    }
}
