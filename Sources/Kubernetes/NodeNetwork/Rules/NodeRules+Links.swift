import Netlink

/// The rules that keep a worker's links from depending on what they carry.
///
/// If a server's address is also a Service's, as behind the cluster's own ingress, kube-proxy sends the link to a pod. Such a SYN is
/// dropped, and its destination is exempt from DNAT when TCP repeats it. Exempting every link would also bypass the NAT that one may
/// need, such as a transparent proxy's.
extension NodeRules {
    private static let capture = Statement.goto("captured_link")

    /// Matches a link's packets in the `output` hook.
    var isLink: Statement { self.input.matchesSockets ? .socketMark(self.input.linkMark) : .mark(self.input.linkMark) }

    /// An ordinary Node reaches the controllers' pods without the tunnel.
    private var exemptsLinksFromServices: Bool { self.input.matchesSockets && self.input.isWorker }

    mutating func addLinkRules() {
        guard self.input.matchesSockets else { return }
        // The packet has its route by now. A firewall that chooses a provider or a VPN may pass over packets that have a mark.
        let checks: [UInt32] = self.input.assignment.hasWorkersAddress ? [ApiserverMap.bypassMark(self.input.intercept)] : []
        let unmarking: [Ruleset.Rule] = ([self.input.linkMark] + checks).map { [.mark($0), .socketMark($0), .setMark(0)] }
        self.add(.init("link_unmark", .filter, .output, priority: -400, unmarking))
        guard self.exemptsLinksFromServices else { return }
        var learning: [Ruleset.Rule] = []
        var exempting: [Ruleset.Rule] = []
        for family in self.families.map(\.family) {
            let captured = Ruleset.NamedSet(learningAddresses: "captured", family)
            learning.append([.family(family), .learnOriginalDestination(in: captured), .drop])
            exempting.append([.destination(in: captured), self.isLink, .keepDestination(family)])
        }
        self.add(.init("captured_link", learning))
        self.add(.init("link_nat", .nat, .output, priority: -110, exempting))
        // Another program's DNAT than kube-proxy's shows only by the new route.
        let overlays: [Ruleset.Rule] = self.roles.rules(
            where: \.mayLeadToOtherNodes, wanted: { [[.outputInterface($0), Self.capture]] },
            exception: { [[.outputInterface($0), .return]] })
        self.add(.init("rewritten_link", [[.outputInterface(self.device), Self.capture]] + overlays))
    }

    /// For the hook `output`, after DNAT. No link passes them.
    var linkOutputRules: [Ruleset.Rule] {
        guard self.exemptsLinksFromServices else { return [[self.isLink, .return]] }
        let opening: Ruleset.Rule = [.unanswered, self.isLink]
        // kube-proxy's mark shows a Service wherever its endpoint is.
        let service: Ruleset.Rule = opening + [.destinationNAT, .markBits(.max, mask: NodeInput.kubeProxyMark), Self.capture]
        // The guard cannot match sockets, and knows a link only by its address or its mark. So the SYN of a link to any other
        // address gets its mark back.
        let marking: Ruleset.Rule = [.mark(0), .setMark(self.input.linkMark)]
        var rules: [Ruleset.Rule] = [service, opening + [.destinationNAT] + marking]
        rules += self.families.compactMap(\.toLinkEndpoint).map { opening + $0 + [.return] }
        rules += self.families.map { opening + [.destination(in: $0.listed)] + marking }
        return rules + [[self.isLink, .return]]
    }

    /// The guard's first rules. No link passes them.
    var linkGuardRules: [Ruleset.Rule] {
        guard self.input.isWorker else { return [] }
        // Cilium writes its own bits into the mark of each of the machine's packets, once that has its route.
        let withCiliumsBits: UInt32 = self.input.linkMark & ~0xF00 | 0xC00
        return [self.input.linkMark, withCiliumsBits].flatMap { mark -> [Ruleset.Rule] in
            let rewritten: Ruleset.Rule = [.mark(mark), .unanswered, .destinationNAT, .goto("rewritten_link")]
            return (self.exemptsLinksFromServices ? [rewritten] : []) + [[.mark(mark), .return]]
        }
    }
}
