import Netlink

/// The rules that keep a worker's links from depending on what they carry.
extension NodeRules {
    private var linkMark: UInt32 { LinkMark.value(self.plan.intercept) }

    /// It matches a link's packets in the hook `output`.
    var isLink: Statement { self.matchesSockets ? .socketMark(self.linkMark) : .mark(self.linkMark) }

    mutating func addLinkRules() {
        // The packet has its route by now. A firewall that chooses a provider or a VPN may pass over packets that have a mark.
        self.add(.init("link_unmark", .filter, .output, priority: -400, [[.mark(self.linkMark), self.isLink, .setMark(0)]]))
        // An ordinary Node reaches the controllers' pods without the tunnel.
        if self.plan.isRemote { self.addServiceExemption() }
    }

    /// If a server's address is also a Service's, as behind the cluster's own ingress, kube-proxy sends the link to a pod.
    ///
    /// Such a SYN is dropped, and its destination is exempt from DNAT when TCP repeats it. Exempting every link would also bypass the
    /// NAT that one may need, such as a transparent proxy's.
    private mutating func addServiceExemption() {
        var learning: [Ruleset.Rule] = []
        var exempting: [Ruleset.Rule] = []
        for family in self.families.map(\.plan.family) {
            let captured = Ruleset.NamedSet(learningAddresses: "captured", family)
            self.ruleset.sets.append(captured)
            learning.append([.family(family), .learnOriginalDestination(in: captured), .drop])
            exempting.append([.destination(in: captured), self.isLink, .keepDestination(family)])
        }
        self.add(.init("captured_link", learning))
        self.add(.init("link_nat", .nat, .output, priority: -110, exempting))

        // kube-proxy's mark shows a Service wherever its endpoint is.
        let capture = Statement.goto("captured_link")
        let rewritten: Ruleset.Rule = [.unanswered, .destinationNAT]
        let byKubeProxy: Ruleset.Rule = rewritten + [self.isLink, .markBits(.max, mask: NodePlan.kubeProxyMark), capture]
        // Another program's shows only by the new route. The hook that sees it cannot match sockets, so the SYN gets its mark back.
        let byAnother: Ruleset.Rule = rewritten + [self.isLink, .mark(0), .setMark(self.linkMark)]
        self.add(.init("link_output", .filter, .output, priority: -80, [byKubeProxy, byAnother]))
        var routes: [Ruleset.Rule] = self.lookalikes.map { [.outputInterface($0), .return] }
        routes += ([self.device] + PodInterfaces.overlays).map { [.outputInterface($0), capture] }
        self.add(.init("rewritten_link", routes))
        let entry: Ruleset.Rule = rewritten + [.mark(self.linkMark), .goto("rewritten_link")]
        self.add(.init("link_postrouting", .filter, .postrouting, priority: 0, [entry]))
    }
}
