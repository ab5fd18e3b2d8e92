import Settings

/// A policy of the daemon's own, which applies in every zone. A rich rule can match a mark only through an ipset. The
/// node network's device gets a zone, and on a server a policy that lets other Nodes' packets into it.
struct Firewalld: HostFirewall {
    let name = "firewalld"
    private let owner: String
    /// Zones and policies share their names, which have at most 17 characters.
    private let zone: String
    private let forwarding: String

    init(_ role: Role) {
        owner = role.daemon
        zone = "\(NodeNetworkSettings.interface)-\(role.rawValue)"
        forwarding = "nodes-via-\(role.rawValue)"
    }

    /// As nft names it.
    static let table = "inet firewalld"
    private static let directory = "/etc/firewalld"

    private var policyPath: String { "\(Self.directory)/policies/\(owner).xml" }
    private var ipsetPath: String { "\(Self.directory)/ipsets/\(owner).xml" }
    private var zonePath: String { "\(Self.directory)/zones/\(zone).xml" }
    private var forwardingPath: String { "\(Self.directory)/policies/\(forwarding).xml" }
    private var paths: [String] { [policyPath, ipsetPath, zonePath, forwardingPath] }

    // The command fails unless firewalld is installed and runs.
    func isActive() async -> Bool { (try? await run("--state")) != nil }

    func hasOwnRules() -> Bool { paths.contains(where: FileChanges.exists) }

    func accepts(_ needs: FirewallNeeds) async throws -> Bool {
        let wanted = documents(for: try await unmet(needs))
        guard try paths.allSatisfy({ try FileChanges.read($0)?.text == wanted[$0] }) else { return false }
        // An earlier run may have been interrupted before the reload.
        for (path, option, name) in [(policyPath, "--get-policies", owner), (zonePath, "--get-zones", zone)]
        where wanted[path] != nil {
            guard try await run(option).split(whereSeparator: \.isWhitespace).contains(name[...]) else { return false }
        }
        return true
    }

    func isActive(in listing: FirewallListing) -> Bool {
        listing.tables.contains { $0.name == Self.table && $0.chains["filter_INPUT"] != nil }
    }

    /// firewalld names a chain after each zone and policy.
    func hasRules(for needs: FirewallNeeds, in listing: FirewallListing) -> Bool {
        let chains: [String] = listing.tables.filter { $0.name == Self.table }.flatMap(\.chains.keys)
        return needs.managedRules.filter { !$0.isPort }.allSatisfy { rule in
            let name: String =
                switch rule {
                case .port, .intercepted: owner
                case .inputFromDevice, .forwardFromDevice: zone
                case .forwardToDevice: forwarding
                }
            return chains.contains { $0.hasSuffix("_\(name)") }
        }
    }

    /// - Parameter interface: by which the traffic arrives. Without it, or without a zone of its own, that is the default zone's.
    static func command(accepting rule: FirewallRule, on interface: String?, in table: FilterTable) -> String {
        guard case .port(let port, let transport) = rule else { return "gotunnelctl firewall-sync" }
        let zone: String? = interface.flatMap { Self.zone(of: $0, in: table) }
        // No reload, which would discard kube-proxy's rules.
        let options: String = (zone.map { "--zone=\($0) " } ?? "") + "--add-port=\(port)/\(transport.rawValue)"
        return "firewall-cmd \(options); firewall-cmd --permanent \(options)"
    }

    /// The kernel has a rule such as `iifname "eth0" goto filter_IN_dmz`.
    private static func zone(of interface: String, in table: FilterTable) -> String? {
        let prefix = "filter_IN_"
        let targets: [String] = table.chains.values.flatMap(\.rules).compactMap { rule in
            guard rule.conditions.contains(where: { $0.field == .input && $0.values.contains(interface) }) else { return nil }
            switch rule.verdict {
            case .goto(let chain)?, .jump(let chain)?: return chain
            default: return nil
            }
        }
        return targets.first { $0.hasPrefix(prefix) && !$0.hasPrefix("\(prefix)policy_") }.map {
            String($0.dropFirst(prefix.count))
        }
    }

    func accept(_ needs: FirewallNeeds) async throws {
        // ipset(8) would expand the ranges into single addresses.
        if needs.mark != nil,
            try FileChanges.read("\(Self.directory)/firewalld.conf")?.text.contains("\nFirewallBackend=iptables") ?? false
        {
            throw SetupError(.configuration, "firewalld's iptables backend is not supported")
        }
        let wanted = documents(for: needs == FirewallNeeds() ? needs : try await unmet(needs))
        var files = FileChanges(isDryRun: false)
        for path in paths {
            _ = try wanted[path].map { try files.write($0, to: path, mode: 0o644, ifDifferent: .replace) } ?? files.remove(path)
        }
        guard await isActive() else { return }
        do {
            // A reload with a faulty configuration would leave the machine with firewalld's failsafe rules.
            try await run("--check-config")
        } catch {
            try files.rollBack()
            throw error
        }
        try await run("--reload")
    }

    /// Returns the files' contents by their paths.
    func documents(for needs: FirewallNeeds) -> [String: String] {
        func document(_ root: String, _ attributes: String, _ lines: [String]) -> String {
            let body = ["<description>Written by gotunnelctl, and removed by gotunnelctl leave.</description>"] + lines
            return
                (["<?xml version=\"1.0\" encoding=\"utf-8\"?>", "<\(root) \(attributes)>"] + body.map { "  \($0)" } + [
                    "</\(root)>\n"
                ])
                .joined(separator: "\n")
        }
        var documents = [String: String]()
        var rules: [String] = needs.ports.map { "<port port=\"\($0)\" protocol=\"tcp\"/>" }
        if let mark = needs.markText {
            // An ipset accepts no prefix of length 0, so two halves stand for all addresses.
            let entries = ["0.0.0.0/1", "128.0.0.0/1"].map { "<entry>\($0),\(mark)</entry>" }
            documents[ipsetPath] = document("ipset", "type=\"hash:ip,mark\"", entries)
            rules.append("<rule family=\"ipv4\"><source ipset=\"\(owner)\"/><accept/></rule>")
        }
        if needs.managedRules.contains(.inputFromDevice) {
            documents[zonePath] = document(
                "zone", "target=\"ACCEPT\"", ["<interface name=\"\(NodeNetworkSettings.interface)\"/>"])
        }
        if needs.managedRules.contains(.forwardToDevice) {
            let zones = ["<ingress-zone name=\"ANY\"/>", "<egress-zone name=\"\(zone)\"/>"]
            documents[forwardingPath] = document("policy", "target=\"ACCEPT\"", zones)
        }
        guard !rules.isEmpty else { return documents }
        let zones = ["<ingress-zone name=\"ANY\"/>", "<egress-zone name=\"HOST\"/>"]
        documents[policyPath] = document("policy", "target=\"CONTINUE\"", zones + rules)
        return documents
    }

    /// A rule of the operator's for the port stays the only one, because it may admit only some sources.
    private func unmet(_ needs: FirewallNeeds) async throws -> FirewallNeeds {
        guard !needs.ports.isEmpty else { return needs }
        let mentioned: [Int] = try await run("--list-all-zones").split { !$0.isNumber }.compactMap { Int($0) }
        var needs = needs
        if let port = needs.port, mentioned.contains(port) { needs.port = nil }
        if let port = needs.earlierPort, mentioned.contains(port) { needs.earlierPort = nil }
        return needs
    }

    @discardableResult
    private func run(_ option: String) async throws -> String { try await Subprocess.output(of: ["firewall-cmd", option]) }
}
