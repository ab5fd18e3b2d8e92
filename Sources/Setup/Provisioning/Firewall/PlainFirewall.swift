import Addresses
import Settings
import Support

/// Finds the hand-written iptables and nftables rules that block a daemon. gotunnelctl does not change those: it cannot know
/// where they are saved.
///
/// The rules are parsed, so only common matches are understood. That is the fallback where no packet can be traced: for a port
/// that is dialled from outside, and for the traffic of pods at `init` and `join`, before there are any.
package enum PlainFirewall {
    package struct Block: Sendable, Equatable {
        /// Continues "the firewall's".
        package let message: String
        package let remedy: String
    }

    /// One kind of traffic. It is blocked if all of its packets are.
    private struct Need {
        var name: String
        var packets: [FilterTable.Packet]
        /// The matches of a rule that accepts it.
        var iptables: String
        var nft: String
    }

    /// Needs root.
    /// - Parameter uplink: the interface on which links arrive.
    package static func blocks(of needs: FirewallNeeds, uplink: String?) async -> [Block] {
        guard needs != FirewallNeeds() else { return [] }
        let (iptables, nft): (String, String) = await Self.listings()
        return Self.blocks(of: needs, uplink: uplink, iptables: iptables, nft: nft)
    }

    /// Whether no rule keeps an unknown machine from the port. Needs root.
    package static func admitsStrangers(toUDPPort port: Int, at address: IPAddress, on interface: String) async -> Bool {
        let (iptables, nft): (String, String) = await Self.listings()
        return Self.admitsStrangers(toUDPPort: port, at: address, on: interface, iptables: iptables, nft: nft)
    }

    static func admitsStrangers(
        toUDPPort port: Int, at address: IPAddress, on interface: String, iptables text: String, nft: String
    ) -> Bool {
        let iptables = FilterTable(iptables: text)
        let packet = FilterTable.Packet(
            input: interface, transport: "udp", port: port, isFromStranger: true, destination: address)
        return ([iptables] + Self.tables(nft: nft, besides: iptables)).allSatisfy { $0.block(of: packet) == nil }
    }

    private static func listings() async -> (iptables: String, nft: String) {
        // Either program may be missing.
        async let iptables = try? Subprocess.output(of: ["iptables-save", "-t", "filter"], timeout: .seconds(10))
        async let nft = try? Subprocess.output(of: ["nft", "--stateless", "--terse", "list", "ruleset"], timeout: .seconds(10))
        return await (iptables ?? "", nft ?? "")
    }

    /// nft also lists the table of iptables-nft, but cannot show all of its matches.
    private static func tables(nft: String, besides iptables: FilterTable) -> [FilterTable] {
        FilterTable.tables(nft: nft).filter {
            !$0.name.hasPrefix("inet gotunnel")
                && ($0.name != iptables.name || !iptables.chains.values.contains { !$0.rules.isEmpty })
        }
    }

    static func blocks(of needs: FirewallNeeds, uplink: String?, iptables text: String, nft: String) -> [Block] {
        let iptables = FilterTable(iptables: text)
        let others: [FilterTable] = Self.tables(nft: nft, besides: iptables)
        let blocks: [Block] = Self.traffic(of: needs, uplink: uplink).compactMap { need in
            Self.block(of: need, in: iptables, isIptables: true)
                ?? others.lazy.compactMap { Self.block(of: need, in: $0, isIptables: false) }.first
        }
        var remedies: Set<String> = []
        return blocks.filter { remedies.insert($0.remedy).inserted }
    }

    private static func block(of need: Need, in table: FilterTable, isIptables: Bool) -> Block? {
        let blocks = need.packets.compactMap(table.block)
        // A CNI adds its own rules to a forward chain, which a policy does not precede.
        guard blocks.count == need.packets.count, let (chain, rule) = blocks.first, rule != nil || need.packets[0].hook == "input"
        else {
            return nil
        }
        let culprit: String = rule.map { "rule \"\(PrintableText.clean($0, limit: 300))\"" } ?? "policy of the chain \(chain)"
        let command =
            isIptables
            ? "iptables -I \(chain) \(need.iptables) -j ACCEPT" : "nft insert rule \(table.name) \(chain) \(need.nft) accept"
        return Block(
            message: "\(isIptables ? "iptables" : "nftables") \(culprit) blocks \(need.name)",
            remedy: "run \"\(command)\", and add that to the saved rules")
    }

    private static func traffic(of needs: FirewallNeeds, uplink: String?) -> [Need] {
        let device = NodeNetworkSettings.interface
        var traffic: [Need] = []
        if let port = needs.port {
            traffic.append(
                Need(
                    name: "TCP port \(port)", packets: [.init(input: uplink, port: port)], iptables: "-p tcp --dport \(port)",
                    nft: "tcp dport \(port)"))
        }
        if let mark = needs.mark, let text = needs.markText {
            // kube-router and Calico add bits to the upper half.
            let mask: String = "0x" + String(mark | 0xFFFF, radix: 16)
            traffic.append(
                Need(
                    name: "the pods' intercepted connections", packets: [.init(port: 6_443, mark: mark)],
                    iptables: "-m mark --mark \(text)/\(mask)", nft: "meta mark & \(mask) == \(text)"))
        }
        guard needs.nodeNetwork != nil else { return traffic }
        let overlays: [FilterTable.Packet] = [("udp", 8_472), ("udp", 4_789), ("udp", 6_081), ("ipencap", 0)].map {
            .init(input: device, transport: $0, port: $1)
        }
        let inbound: [(String, [FilterTable.Packet])] = [
            ("the overlay on", overlays),
            ("the kubelet's port on", [.init(input: device, port: 10_250)]),
            ("forwarding from", [.init(hook: "forward", input: device, port: 10_250)]),
        ]
        traffic += inbound.map { Need(name: "\($0) \(device)", packets: $1, iptables: "-i \(device)", nft: "iifname \(device)") }
        let outbound = FilterTable.Packet(hook: "forward", output: device, port: 10_250)
        return traffic + [
            Need(name: "forwarding to \(device)", packets: [outbound], iptables: "-o \(device)", nft: "oifname \(device)")
        ]
    }
}
