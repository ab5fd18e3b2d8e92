import Provisioning
import Settings
import Support

/// The check `firewall`.
struct FirewallDiagnosis {
    var neighbours: NeighbourFacts
    var needs: FirewallNeeds
    /// This machine has pods, and this user cannot enter one. The rules are then all that shows that they lack the apiserver.
    var hasUntriedPods: Bool = false

    static let sync = "run gotunnelctl firewall-sync"
    private static let portsShown: Int = 5

    var findings: [Finding] {
        guard self.neighbours.unreadable.isEmpty else {
            let traffic: String = PrintableText.list(self.neighbours.unreadable.map(\.traffic), limit: Self.portsShown)
            let remedy = "run sudo gotunnelctl doctor there"
            return [Finding(.firewall, .skipped, "only root can read whether it accepts \(traffic)", remedy: remedy)]
                + self.routingRules
        }
        return self.neighbours.firewalls.map(self.finding) + self.blocks + self.closedPorts + self.routingRules
    }

    private func finding(about firewall: NeighbourFacts.Firewall) -> Finding {
        guard !firewall.isPrepared else { return Finding(.firewall, .ok, about: firewall.name, "accepts \(self.needs.summary)") }
        // ufw drops packets for other addresses whatever it is told to allow. firewalld may trust the pods' range.
        let cutsPodsOff: Bool =
            self.hasUntriedPods && self.needs.mark != nil && firewall.name == "ufw" && !firewall.lacksOnlyPorts
        return Finding(
            .firewall, cutsPodsOff ? .fault : .warning, about: firewall.name, "lacks gotunnel's rules for \(self.needs.summary)",
            remedy: Self.sync)
    }

    /// One finding, so that its remedy is whole.
    private var blocks: [Finding] {
        let blocks: [PlainFirewall.Block] = self.neighbours.blocks
        guard !blocks.isEmpty else { return [] }
        let cutsPodsOff: Bool = self.hasUntriedPods && blocks.contains { if case .intercepted = $0.rule { true } else { false } }
        return [Finding(.firewall, cutsPodsOff ? .fault : .warning, Self.message(about: blocks), remedy: blocks.remedy)]
    }

    private var closedPorts: [Finding] {
        let all: [PlainFirewall.Block] = self.neighbours.closedPorts
        guard !all.isEmpty else { return [] }
        let shown = Array(all.prefix(Self.portsShown))
        let rest: String = all.count > shown.count ? ", and \(all.count - shown.count) more" : ""
        return [
            Finding(
                .firewall, .warning, about: "mapped ports", Self.message(about: shown) + rest,
                remedy: "\(shown.remedy); if only some sources are to connect, list them in the exposure's allow_from")
        ]
    }

    private static func message(about blocks: [PlainFirewall.Block]) -> String {
        (blocks.allSatisfy(\.isManaged) ? "" : "the firewall's ") + blocks.message
    }

    private var routingRules: [Finding] {
        self.neighbours.conflictingRules.map {
            Finding(
                .firewall, .warning, about: "ip rule \($0)", "another program's routing rule collides with interception",
                remedy: "choose another mark or route_table under kubernetes")
        }.limited()
    }
}
