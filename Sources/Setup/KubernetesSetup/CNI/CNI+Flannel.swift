import Addresses
import FoundationEssentials
import Settings

extension CNI {
    struct FlannelBackend: Decodable {
        enum CodingKeys: String, CodingKey {
            case type, port
            case isDirect = "directrouting", wireGuardPort = "listenport", wireGuardIPv6Port = "listenportv6"
        }
        var type: String?
        var isDirect: Bool?
        var port: Int?
        var wireGuardPort: Int?
        var wireGuardIPv6Port: Int?
    }

    /// `net-conf.json`, with its keys in lower case, because flannel ignores their case.
    private struct FlannelNetwork: Decodable {
        enum CodingKeys: String, CodingKey { case backend, pool = "network", hasIPv6 = "enableipv6", ipv6Pool = "ipv6network" }
        let backend: FlannelBackend?
        let pool: String?
        let hasIPv6: Bool?
        let ipv6Pool: String?

        /// Nil if flannel could not read it either.
        static func decode(_ text: String) -> FlannelNetwork? {
            // No value that counts here has a case.
            try? JSONDecoder().decode(Self.self, from: Data(text.lowercased().utf8))
        }
    }

    /// - Parameter configuration: `net-conf.json`.
    static func flannel(_ daemonSet: Workload, configuration: String?) -> CNI {
        let network = configuration.flatMap(FlannelNetwork.decode)
        let hasIPv6: Bool = network?.hasIPv6 ?? false
        var cni = Self.flannel(backend: network?.backend ?? FlannelBackend(), hasIPv6: hasIPv6)
        cni.pools = [network?.pool, hasIPv6 ? network?.ipv6Pool : nil].compactMap { $0.flatMap { CIDR($0) } }
        // With DirectRouting, flannel mistakes a route without a gateway, such as those of the device, for a shared LAN.
        if network?.backend?.isDirect == true {
            cni.markOutOfReach(
                "flannel's DirectRouting bypasses its overlay, so pods on workers will be out of reach. "
                    + "Switch it off, or use --pod-network instead of --node-network.")
        }
        guard let container = daemonSet.container(Self.flannelContainer) else { return cni }
        let change = FlannelInterface(container, isDualStack: hasIPv6)
        if change.isBehindScript {
            let flags = change.flags.joined(separator: " ")
            cni.warnings.append("flannel is started by a script. Make it pass \(flags), with POD_IP from status.podIP.")
        } else if !change.lines.isEmpty {
            cni.setting = Self.setting(of: daemonSet, Self.flannelContainer, lines: change.lines, fields: change.fields)
        }
        return cni
    }

    /// Also for the one that is built into k3s, which takes its flags on each agent.
    static func flannel(backend: FlannelBackend, hasIPv6: Bool) -> CNI {
        var cni = CNI(name: "flannel")
        switch backend.type {
        case nil, "vxlan": cni.check(overlayPort: backend.port ?? 0)
        case "ipip": cni.warnings = [Self.slowIPIP("flannel", remedy: "set its backend to vxlan")]
        case "udp": cni.neededPorts = [NeededPorts(udp: backend.port ?? 8_285, for: "flannel's backend udp")]
        case let type? where type.hasPrefix("wireguard"):
            let ports: [Int] = [backend.wireGuardPort ?? 51_820] + (hasIPv6 ? [backend.wireGuardIPv6Port ?? 51_821] : [])
            cni.neededPorts = [NeededPorts(subject: "flannel's backend \(type)", transport: "UDP", ports: ports)]
        case "extension":
            cni.markOutOfReach(
                "flannel's backend extension, which k3s's vpn-auth selects, has no overlay, so pods on workers will be out of "
                    + "reach. Switch to VXLAN, as \"k3s\" in docs/tasks/move-a-cluster.md says.")
        case let type?:
            cni.markOutOfReach(
                "flannel's backend \(type) has no overlay, so pods on workers will be out of reach. \(Self.alternative)")
        }
        return cni
    }
}

/// The change that makes flanneld take the interface with its Node's InternalIP. Pure.
///
/// Applying the manifest again replaces the arguments, but keeps a variable that the manifest does not have. So arguments are
/// added only where a variable would not count: behind another `--iface`, or if the manifest sets that variable, as canal's does.
private struct FlannelInterface {
    /// For the operator; empty if nothing is missing.
    private(set) var lines: [String] = []
    private(set) var isBehindScript: Bool = false
    let flags: [String]
    private let container: Workload.Container
    private var variables: [String] = []
    private var arguments: String?

    private static let variable = "FLANNELD_IFACE"
    /// Given an address, flanneld finds no IPv6 one. So with both families it gets the device's name, which only on a worker has an
    /// IPv6 address. Elsewhere it goes on to this pattern: the InternalIP, and any IPv6 address of the same interface.
    private static let pattern = "^$(POD_IP)$|:"

    init(_ container: Workload.Container, isDualStack: Bool) {
        self.container = container
        self.flags =
            isDualStack ? ["--iface=\(NodeNetworkSettings.interface)", "--iface-regex=\(Self.pattern)"] : ["--iface=$(POD_IP)"]
        if isDualStack { self.planDualStack() } else { self.planIPv4() }
    }

    /// Of the container, in a strategic merge patch.
    var fields: String { (self.arguments.map { "\($0), " } ?? "") + #""env": [\#(self.variables.joined(separator: ", "))]"# }

    private var words: [String] { (self.container.command ?? []) + (self.container.args ?? []) }

    /// A flag within a script counts too.
    private var hasFlag: Bool { self.words.contains { $0.split(separator: " ").contains(where: Self.isFlag) } }

    private var hasForeignVariable: Bool {
        self.container[Self.variable].map { !Self.isNodeAddress($0) && $0.value != NodeNetworkSettings.interface } ?? false
    }

    private static func isFlag(_ word: some StringProtocol) -> Bool { word.prefix { $0 != "=" }.drop { $0 == "-" } == "iface" }

    private static func isNodeAddress(_ variable: Workload.Container.Variable?) -> Bool {
        ["status.podIP", "status.hostIP"].contains(variable?.valueFrom?.fieldRef?["fieldPath"] ?? "")
    }

    private mutating func planIPv4() {
        let named = self.words.joined(separator: " ").firstMatch(of: /-iface[= ](?:\$\((\w+)\))?/)?.1
        if self.hasFlag ? !Self.isNodeAddress(named.flatMap { self.container[String($0)] }) : self.hasForeignVariable {
            self.addPodIP(as: "POD_IP")
            self.addFlags()
        }
        if !self.hasForeignVariable, !Self.isNodeAddress(self.container[Self.variable]) { self.addPodIP(as: Self.variable) }
    }

    private mutating func planDualStack() {
        let lacksFlags = (self.hasFlag || self.hasForeignVariable) && !self.flags.allSatisfy(self.words.contains)
        let wanted = [(Self.variable, NodeNetworkSettings.interface), ("\(Self.variable)_REGEX", Self.pattern)]
        let missing = self.hasForeignVariable ? [] : wanted.filter { self.container[$0.0]?.value != $0.1 }
        guard lacksFlags || !missing.isEmpty else { return }
        // First, because a variable can refer only to earlier ones.
        self.addPodIP(as: "POD_IP")
        if lacksFlags { self.addFlags() }
        for (name, value) in missing {
            self.variables.append(#"{"name": "\#(name)", "value": "\#(value)", "valueFrom": null}"#)
            self.lines.append("env: \(name)=\(value)")
        }
    }

    private mutating func addPodIP(as name: String) {
        self.variables.append(#"{"name": "\#(name)", "value": null, "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}}"#)
        self.lines.append("env: \(name) from status.podIP")
    }

    /// flanneld takes the first `--iface` that matches.
    private mutating func addFlags() {
        if let program = self.container.command?.first { self.isBehindScript = !program.hasSuffix("flanneld") }
        let isInCommand = self.container.command?.contains(where: Self.isFlag) ?? false
        var words = (isInCommand ? self.container.command : self.container.args) ?? []
        words.removeAll { $0 == "--iface=$(POD_IP)" || self.flags.contains($0) }
        words.insert(contentsOf: self.flags, at: words.firstIndex(where: Self.isFlag) ?? words.endIndex)
        let list: String = (try? JSONEncoder().encode(words)).map { String(decoding: $0, as: UTF8.self) } ?? "[]"
        self.arguments = #""\#(isInCommand ? "command" : "args")": \#(list)"#
        self.lines += self.flags.map { "argument: \($0)" }
    }
}
