import Addresses
import Netlink

// The way of a worker's packet through the kernel:
//
// 1. A program's first route lookup has no source yet. `RoutingPlan` gives it the node address if `TunnelList` selects its port.
// 2. After kube-proxy's DNAT, the chain `listed` marks what the list selects and still has another source, such as a pod's
//    packet. It also marks the later packets of every connection that has the node address.
// 3. The routing rules send what has the node address or the mark into the device. A link's socket has another mark, and skips them.
// 4. The chain `guard` sees each packet that leaves by another interface, before NAT. It runs `listed` again, and drops what that
//    selects. No route has a say in this.
// 5. What enters the device is masqueraded to the node address.
//
// The invariants, which hold also while no daemon runs:
//
// - What the list selects enters the device or is dropped. Each exception is a `ClearPath`, the fallback route or a link's address.
// - A connection that began in the tunnel stays there or is dropped. One that the list selects, and that began outside, is reset.
// - A destination has one route into the device.
// - From an interface whose role is `outside`, only replies and published Services enter the device or the overlay; see
//   `NodeRules+Entry`. What an overlay unwraps has the rights of its sender; see `NodeRules+Overlay`.

/// All that the node network wants of the kernel. Pure.
struct KernelState: Sendable {
    /// One address family's decisions.
    struct Family: Sendable {
        let plan: NodePlan
        let list: TunnelList
        let routing: RoutingPlan

        init(_ plan: NodePlan) {
            self.plan = plan
            self.list = TunnelList(plan)
            self.routing = RoutingPlan(plan, self.list)
        }
    }

    let ipv4: Family
    /// Nil if the machine has no part in IPv6.
    let ipv6: Family?
    let ruleset: Ruleset

    init(_ input: NodeInput, ipv4: MachineFacts, ipv6: MachineFacts?) {
        let roles = InterfaceRoles(input, [ipv4, ipv6].compactMap(\.self))
        self.ipv4 = Family(NodePlan(input, input.assignment, facts: ipv4, roles: roles))
        if let assignment = input.assignment.ipv6, let ipv6 {
            self.ipv6 = Family(NodePlan(input, assignment, facts: ipv6, roles: roles))
        } else {
            self.ipv6 = nil
        }
        self.ruleset = NodeRules(input, [self.ipv4, self.ipv6].compactMap(\.self)).ruleset
    }

    var input: NodeInput { self.ipv4.plan.input }

    /// The device's per-interface sysctls.
    var sysctls: [Interface.Sysctl: UInt32] {
        [
            // Replies can come by another path than their requests.
            .reversePathFilter: 2,
            // Without a fallback route, the packets of a device without a carrier would take the default route.
            .ignoreRoutesWithLinkDown: self.ipv4.plan.fallback == nil ? 0 : 1,
            .sourceValidMark: self.ipv4.plan.marksReplies ? 1 : 0,
        ]
    }
}
