import Addresses
import Settings

/// The check `workloads`.
struct WorkloadDiagnosis {
    var neighbours: NeighbourFacts
    var needs: FirewallNeeds
    /// Whether pods are meant to reach those on the other side of the tunnel.
    var reachesPods = false
    /// The podCIDRs that the pod network knows; empty without it.
    var podCIDRs: [CIDR] = []
    /// The ranges of pods that the daemon does not route, such as those in one of the machine's networks.
    var unrouted: [CIDR] = []
    /// False where `NodeHealthDiagnosis` reports on the pods of each Node.
    var triesRemotePod: Bool = true

    /// - Parameter facts: nil if no pod runs here.
    func workloads(_ facts: WorkloadFacts?) -> [Finding] {
        guard let facts else { return [Finding(.workloads, .skipped, "no pod runs on this Node, so none could be tried")] }
        let strays =
            self.podCIDRs.isEmpty
            ? []
            : ([facts.address] + facts.otherPods).filter { address in
                !self.podCIDRs.contains { $0.contains(address) }
            }
        var findings = strays.prefix(1).map { address in
            Finding(
                .workloads, .fault, about: "pod \(address)",
                "its address is in no Node's podCIDR, so the pod network does not route it: the CNI"
                    + "\(self.neighbours.cni.map { " (\($0))" } ?? "") has address pools of its own",
                remedy: "move to the node network (docs/tasks/change-the-mode.md), or make it use host-local IPAM")
        }
        let attempts = [
            ("the apiserver", facts.apiserver), ("cluster DNS", facts.dns), ("a pod across the tunnel", facts.remote),
        ]
        for (what, attempt) in attempts.prefix(!self.reachesPods ? 1 : self.triesRemotePod ? 3 : 2) {
            let subject = "pod \(facts.address)"
            guard let attempt else {
                let reason = what == "cluster DNS" ? "no pod on this Node uses it" : "no address of one is known here"
                findings.append(Finding(.workloads, .skipped, about: subject, "\(what) was not tried: \(reason)"))
                continue
            }
            let lead: Lead? = strays.isEmpty ? self.lead(to: attempt.target, facts) : nil
            guard let failure = attempt.failure else {
                let doubt: Lead? = attempt.isRefused ? lead?.suspecting("is refused by \(what) at \(attempt.target)") : nil
                findings.append(Finding(.workloads, .ok, about: subject, "reaches \(what) at \(attempt.target)").with(doubt))
                continue
            }
            let remedy =
                strays.isEmpty || attempt.target == facts.apiserver.target
                ? self.cause(mayBeUnrouted: attempt.target != facts.apiserver.target) : nil
            findings.append(
                Finding(
                    .workloads, .fault, about: subject, "does not reach \(what) at \(attempt.target): \(failure)", remedy: remedy
                ).with(lead)
            )
        }
        return findings
    }

    /// Nil where ufw or firewalld lacks gotunnel's rules, whose remedy is better than a rule by hand.
    private func lead(to target: HostPort, _ facts: WorkloadFacts) -> Lead? {
        guard let pod = facts.pod, self.neighbours.firewalls.allSatisfy(\.isPrepared) else { return nil }
        var lead = Lead(to: target, from: .pod(pod))
        if target == pod.dns { lead?.kind = .dns }
        lead?.mayMeetPolicy = true
        lead?.speaksTLS = target == pod.apiserver
        if target == pod.apiserver || self.needs.nodeNetwork == nil { lead?.interceptionMark = self.needs.markText }
        return lead
    }

    /// The likeliest first.
    private func cause(mayBeUnrouted: Bool) -> String {
        if let firewall = self.neighbours.firewalls.first(where: { !$0.isPrepared }) {
            return "the firewall \(firewall.name) is active and lacks gotunnel's rules: \(FirewallDiagnosis.sync)"
        }
        if mayBeUnrouted, let range = self.unrouted.first {
            return "the pods in \(range) are out of this host's reach, and it may be among them: see the check pods"
        }
        if let rule = self.neighbours.conflictingRules.first {
            return "the routing rule \"\(rule)\" collides with interception: choose another mark or route_table under kubernetes"
        }
        if !self.neighbours.isForwarding { return "the sysctl net.ipv4.ip_forward is 0: set it to 1" }
        if mayBeUnrouted, self.needs.nodeNetwork != nil {
            return "the CNI's overlay carries this: see the check nodes here and on the other Node, then NetworkPolicies"
        }
        if let cni = self.neighbours.cni, cni.contains("cilium") {
            return "the CNI (\(cni)) can bypass netfilter with eBPF: see docs/reference/hosts.md"
        }
        return "check that port, NetworkPolicies, kube-proxy, and doctor on the other Node"
    }
}
