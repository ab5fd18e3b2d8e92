import Addresses
import Netlink
import Settings

/// The nftables rulesets that divert traffic to the transparent listeners.
///
/// `prerouting` and `output` run just after kube-proxy's DNAT (priority -100), so they see real endpoints, and they leave the
/// destination as it is, so NetworkPolicy does too. `output` only marks the machine's own packets; policy routing then sends them
/// through `lo` into `prerouting`, where TPROXY assigns them to the listener. Only a packet's destination leads to a listener,
/// never a mark, which any program can set.
///
/// With br_netfilter, `prerouting` runs while the packet is still on the bridge, and the socket that TPROXY assigns is dropped on
/// the way to the IP layer. br_netfilter then skips the IP layer's prerouting hooks with a hook of the lowest priority. `bridged`
/// has the same priority, so it runs before that hook if it was registered later, and assigns the socket again. Otherwise `input`
/// drops the packet, which a listener of the machine on the same port would get, and its counter makes `KernelRules` register the
/// chains again.
///
/// firewalld's `IPv6_rpfilter`, at priority 10, passes over packets on `lo`, but on recent kernels only while they have no socket. So
/// `looped` assigns the machine's own IPv6 packets after that.
package struct InterceptRules: Sendable {
    package static let apiserverTable = "gotunnel"
    package static let podTable = "gotunnel_pods"

    private let settings: InterceptSettings
    private let families: [AddressFamily]

    package init(_ settings: InterceptSettings, hasIPv6: Bool) {
        self.settings = settings
        self.families = AddressFamily.all(hasIPv6: hasIPv6)
    }

    /// Intercepts TCP connections to the apiserver.
    ///
    /// An apiserver's address leaves the list whenever that apiserver restarts. Connections that were made to it, but are served
    /// by another, must not go silent. So they have a conntrack mark, which keeps them routed to their sockets.
    package func apiserver(at targets: [HostPort]) -> Ruleset {
        let mark = self.settings.mark
        let sets = self.families.map { Ruleset.NamedSet("apiserver", $0, endpoints: targets) }
        let matches: [Ruleset.Rule] = sets.map { [.transport(.tcp), .destination(in: $0)] }
        let chains = self.chains(
            matching: matches, port: self.settings.port,
            marking: [.setConnectionMark(mark), .setMark(mark)],
            otherwise: [[.transport(.tcp), .connectionMark(mark), .setMark(mark)]])
        return Ruleset(table: Self.apiserverTable, sets: sets, chains: chains)
    }

    /// For TCP and UDP to other Nodes' pods, and TCP to their kubelets.
    ///
    /// The rules do not depend on what conntrack remembers. They also deliver a local pod's replies to the socket that dialled it
    /// with a remote pod's address.
    package func pods(in ranges: [CIDR], kubelets: [HostPort]) -> Ruleset {
        let pods = self.families.map { Ruleset.NamedSet("pods", $0, ranges: ranges) }
        let kubelets = self.families.map { Ruleset.NamedSet("kubelets", $0, endpoints: kubelets) }
        let tcp: [Ruleset.Rule] = (pods + kubelets).map { [.transport(.tcp), .destination(in: $0)] }
        let udp: [Ruleset.Rule] = pods.map { [.transport(.udp), .destination(in: $0)] }
        let chains = self.chains(matching: tcp + udp, port: self.settings.podPort, marking: [.setMark(self.settings.mark)])
        // An ICMP error quotes the packet that has caused it, and would take the default route unencrypted.
        let errors: [Ruleset.Rule] = pods.flatMap { set in
            Self.icmpErrors(set.family).map { [.destination(in: set)] + $0 + [.drop] }
        }
        let guarding = Ruleset.Chain("icmp_errors", .filter, .postrouting, priority: 0, errors)
        return Ruleset(table: Self.podTable, sets: pods + kubelets, chains: chains + [guarding])
    }

    /// Matches "destination unreachable", "packet too big", "time exceeded" and "parameter problem".
    private static func icmpErrors(_ family: AddressFamily) -> [Ruleset.Rule] {
        let types: [ClosedRange<UInt32>] = family == .ipv4 ? [3...3, 11...12] : [1...4]
        return types.map { [.transport(family == .ipv4 ? .icmp : .icmpv6), .transportField(offset: 0, length: 1, $0)] }
    }

    private func chains(
        matching matches: [Ruleset.Rule], port: Int, marking: Ruleset.Rule, otherwise: [Ruleset.Rule] = []
    ) -> [Ruleset.Chain] {
        func rules(_ action: Ruleset.Rule, ifMarked: Bool = false) -> [Ruleset.Rule] {
            matches.map { (ifMarked ? [.mark(self.settings.mark)] : []) + $0 + action }
        }
        let exemptingOwnSockets: [Ruleset.Rule] = [[.transparentSocket, .return]]
        // nft(8) loads a saved ruleset only if each TPROXY rule names its protocol.
        let assignments: [Ruleset.Rule] = self.families.flatMap { family in
            [Statement.Transport.tcp, .udp].map { [.transport($0), .tproxy(family, port: port)] }
        }
        let looped: Ruleset.Rule = [.inputInterface("lo"), .family(.ipv6)]
        let exemptingLooped: [Ruleset.Rule] = [looped + [.return]]
        return [
            .init("divert", [marking] + assignments),
            .init("bridged", .filter, .prerouting, priority: .min, exemptingLooped + rules([.goto("divert")], ifMarked: true)),
            .init("prerouting", .filter, .prerouting, priority: -90, exemptingLooped + rules([.goto("divert")]) + otherwise),
            .init("to_listener", rules([.goto("divert")])),
            .init("looped", .filter, .prerouting, priority: 20, [looped + [.goto("to_listener")]]),
            // A route that is changing must not make a loop.
            .init("output", .route, .output, priority: -90, exemptingOwnSockets + rules(marking) + otherwise),
            .init("unassigned", exemptingOwnSockets + [[.counter, .drop]]),
            .init("input", .filter, .input, priority: -90, rules([.goto("unassigned")], ifMarked: true)),
        ]
    }
}
