import AdminModel
import Netlink
import Settings

/// Words what has stopped a packet, and what to do about it. Pure.
struct ObstacleText {
    /// How the operator knows a table.
    enum Owner: Equatable {
        case nftables(TraceEvent.Chain.Family)
        /// The name of the program, such as `iptables-legacy`.
        case iptables(String)
    }

    private typealias Matches = (iptables: String, nft: String)

    /// What was seen of the packet.
    let end: TraceReport.End
    let packet: TraceEvent.Packet

    /// - Parameter rule: as its program lists it; nil for the chain's policy.
    func dropped(
        by rule: String?, chain: String, table: String, of owner: Owner, verb: String = "stops it"
    ) -> TraceReport.Obstacle {
        let place: String =
            switch owner {
            case .nftables(let family): "the chain \(chain) of the nftables table \(family) \(table)"
            case .iptables(let program): "the chain \(chain) of the \(program) table \(table)"
            }
        let cause: String =
            rule.map { "the rule \($0) in \(place) \(verb)" } ?? "\(place) drops by default, and no rule accepts it"
        guard !table.hasPrefix("gotunnel") else {
            return TraceReport.Obstacle(
                cause,
                remedy:
                    "that table is gotunnel's own: gotunnelctl routes there says why, and kubernetes.allow_ports admits a port")
        }
        var obstacle = TraceReport.Obstacle(cause, remedy: self.remedy(chain: chain, table: table, of: owner))
        obstacle.isForeignRule = true
        obstacle.isNetworkPolicy = [chain, table].contains(where: Self.enforcesNetworkPolicies)
        return obstacle
    }

    private func remedy(chain: String, table: String, of owner: Owner) -> String? {
        let isManaged: Bool = table == "firewalld" || chain.hasPrefix("ufw")
        if isManaged, [self.end.input, self.end.output].contains(NodeNetworkSettings.interface) {
            return "run gotunnelctl firewall-sync there"
        }
        guard !isManaged, !self.acceptingMatches.isEmpty else { return nil }
        let commands: [String] = self.acceptingMatches.map { iptables, nft in
            switch owner {
            case .nftables(let family): "nft insert rule \(family) \(table) \(chain) \(nft) accept"
            case .iptables(let program): "\(program)\(table == "filter" ? "" : " -t \(table)") -I \(chain) \(iptables) -j ACCEPT"
            }
        }
        return "run \"\(commands.joined(separator: "; "))\" there, and add that to the saved rules"
    }

    /// Only two kinds of traffic are safe to accept unseen: the device's, which gotunnel filters, and another Node's overlay.
    private var acceptingMatches: [Matches] {
        let device: String = NodeNetworkSettings.interface
        let inward: Matches = ("-i \(device)", "iifname \(device)")
        let outward: Matches = ("-o \(device)", "oifname \(device)")
        switch (self.end.input, self.end.output) {
        case (device, nil): return [inward]
        case (nil, device): return [outward]
        // What is forwarded passes the same chain in both directions.
        case (device, _), (_, device): return [inward, outward]
        default: break
        }
        guard self.end.isWrapped, self.packet.destinationPort != 0 else { return [] }
        let source = "\(self.packet.source)"
        let port: Int = self.packet.destinationPort
        let family: String = self.packet.source.isIPv6 ? "ip6" : "ip"
        return [("-s \(source) -p udp --dport \(port)", "\(family) saddr \(source) udp dport \(port)")]
    }

    /// By the names of Calico, of kube-router and so k3s, and of kube-network-policies.
    static func enforcesNetworkPolicies(_ chainOrTable: String) -> Bool {
        ["cali", "KUBE-POD-FW", "KUBE-NWPLCY", "kube-network-policies"].contains(where: chainOrTable.hasPrefix)
    }

    static func vanished(in hook: Ruleset.Chain.Hook) -> TraceReport.Obstacle {
        TraceReport.Obstacle(
            "it does not get through the hook \(hook), although no rule drops it",
            remedy: "look at what else is in that hook: a full conntrack table, NAT without a free port, IPVS, or eBPF")
    }

    /// Such as `TCP 10.0.0.11 > 198.19.0.1:10250`. A reply has the port that matters at its source.
    static func describe(_ packet: TraceEvent.Packet, _ label: TraceRules.Label) -> String {
        let name: String = Statement.Transport(rawValue: packet.transport).map { "\($0)".uppercased() } ?? "IP"
        func text(_ address: some CustomStringConvertible, _ port: Int) -> String {
            port == 0 ? "\(address)" : packet.source.isIPv6 ? "[\(address)]:\(port)" : "\(address):\(port)"
        }
        let isReply: Bool = !label.isWrapped && [.reply, .laterReply].contains(label.leg)
        let source: String = text(packet.source, isReply ? packet.sourcePort : 0)
        return "\(name) \(source) > \(text(packet.destination, isReply ? 0 : packet.destinationPort))"
    }
}
