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
            guard !self.neighbours.isRoot else {
                let failure = "nft or iptables-save has not listed the rules within 10 s and 16 MiB, so they were not checked"
                return [Finding(.firewall, .skipped, failure)] + self.routingRules
            }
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

    private var blocks: [Finding] {
        [FirewallReading(blocks: self.neighbours.blocks, hasUntriedPods: self.hasUntriedPods).finding].compactMap(\.self)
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

    fileprivate static func message(about blocks: [PlainFirewall.Block]) -> String {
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

/// What the text of the rules says of the daemon's traffic. It counts only for traffic on which no trace has a verdict.
struct FirewallReading: Sendable, Equatable {
    /// The kinds of traffic of which a probe can be sent. No machine can dial its own ports from outside.
    enum Traffic: Sendable {
        case intercepted, inputFromDevice, forwardFromDevice, forwardToDevice
    }

    var blocks: [PlainFirewall.Block]
    let hasUntriedPods: Bool

    /// One finding, so that its remedy is whole; nil if nothing is blocked.
    var finding: Finding? {
        guard !self.blocks.isEmpty else { return nil }
        let cutsPodsOff: Bool = self.hasUntriedPods && self.blocks.contains { Traffic($0.rule) == .intercepted }
        var finding = Finding(
            .firewall, cutsPodsOff ? .fault : .warning, FirewallDiagnosis.message(about: self.blocks), remedy: self.blocks.remedy)
        finding.reading = self
        return finding
    }

    /// What is left to say once a trace has named the rule of this machine that stops that traffic.
    func without(_ traced: Traffic) -> FirewallReading {
        FirewallReading(blocks: self.blocks.filter { Traffic($0.rule) != traced }, hasUntriedPods: self.hasUntriedPods)
    }
}

extension FirewallReading.Traffic {
    fileprivate init?(_ rule: FirewallRule) {
        switch rule {
        case .port: return nil
        case .intercepted: self = .intercepted
        case .inputFromDevice: self = .inputFromDevice
        case .forwardFromDevice: self = .forwardFromDevice
        case .forwardToDevice: self = .forwardToDevice
        }
    }

    /// Of the probe behind a verdict; nil unless a firewall of that machine has stopped it, and it is such traffic.
    init?(stoppedOn machine: String, by verdict: TraceVerdict, _ lead: Lead) {
        guard let culprit = verdict.culprit, culprit.machine == machine, culprit.isForeignRule, !verdict.looksLikePolicy else {
            return nil
        }
        let device: String = NodeNetworkSettings.interface
        switch (verdict.input, verdict.output) {
        case (device, nil): self = .inputFromDevice
        case (device, _?): self = .forwardFromDevice
        case (_?, device): self = .forwardToDevice
        case (_?, nil) where lead.interceptionMark != nil: self = .intercepted
        default: return nil
        }
    }
}
