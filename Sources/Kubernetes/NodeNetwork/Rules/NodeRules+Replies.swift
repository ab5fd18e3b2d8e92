import Addresses
import Netlink

/// The rules by which a UDP program on a worker answers from the address that was called.
///
/// For a socket that is bound to all addresses, Linux chooses a reply's source by the route. That is the LAN address for a caller
/// nearby, and the node address for a Node, whichever they have called. Most callers ignore such a reply.
extension NodeRules {
    /// Each address costs a set. nft(8) 1.0 could not load a saved ruleset with one map for all of IPv6.
    private static let calledAddressLimit: Int = 8

    mutating func addCalledAddresses() {
        var calls: [Ruleset.Rule] =
            self.callsThroughTheDevice + [[.inputInterface(self.device), .return], [.fromResponder, .return]]
        var answers: [Ruleset.Rule] = []
        for family in self.families {
            let outer: [IPAddress] = self.outerAddresses(family).destinations.map(\.network)
            for (index, address) in ([family.plan.assignment.address] + outer).prefix(Self.calledAddressLimit).enumerated() {
                let called = Ruleset.NamedSet("called_\(index)", family.family, ranges: [CIDR(address)])
                let remembered: Ruleset.NamedSet = family.calls(at: index)
                // At the other addresses, only a caller that the routing rules list would get the wrong answer.
                let isNodeAddress: Bool = index == 0
                calls.append(
                    (isNodeAddress ? [] : [.source(in: family.listed)]) + [
                        .destination(in: called), .rememberCall(in: remembered),
                    ])
                answers.append(
                    (isNodeAddress ? [] : [.destination(in: family.listed)]) + [
                        .answersCall(in: remembered), .setSource(address), .accept,
                    ])
            }
        }
        self.add(.init("calls", .filter, .input, priority: 10, calls))
        // Before conntrack, which would take a reply from another address for a new flow.
        self.add(.init("answers", .route, .output, priority: -320, answers))
    }

    /// The routing rules answer what comes through the device, unless they take only the admitted ports of the caller.
    private var callsThroughTheDevice: [Ruleset.Rule] {
        let remembering: [Ruleset.Rule] = self.each { family in
            let callers = Ruleset.NamedSet("partial_hosts", family.family, ranges: family.list.ways.partial.map { CIDR($0) })
            guard callers.count != 0 else { return [] }
            // After DNAT to another address of the machine, the answer has to come from that one.
            let call: Ruleset.Rule = [.inputInterface(self.device), .source(in: callers), .destination(in: family.own)]
            return [call + [.rememberCall(in: family.calls(at: 0))]]
        }
        guard !remembering.isEmpty else { return [] }
        return [[.fromResponder, .return]] + AdmittedTraffic.overlays.map { $0.match + [.return] } + remembering
    }
}

extension NodeRules.Family {
    /// The calls at one of the machine's addresses. The first is the node address.
    fileprivate func calls(at index: Int) -> Ruleset.NamedSet { .init(calls: "calls_\(index)", self.family) }
}
