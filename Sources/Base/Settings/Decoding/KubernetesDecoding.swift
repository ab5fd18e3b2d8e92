import Addresses

/// Decodes `server.kubernetes` and `server.egress`.
extension ServerDecoder {
    func kubernetes(_ section: Section) -> ServerKubernetesSettings {
        let example = "/etc/gotunnel/kubeconfig"
        let path = section.file("kubeconfig", example, isPrivate: true, context)
        if !section.has("kubeconfig") {
            section.report.problem(
                section.line, section.keyPath("kubeconfig"), "it is missing", Hint.addition("kubeconfig: \(example)"))
        }
        let settings = ServerKubernetesSettings(
            kubeconfig: path ?? "", intercept: InterceptSettings(section),
            clusterCIDRs: section.list("cluster_cidrs", .cidr)?.map(\.value) ?? [], nodeNetwork: NodeNetworkSettings(section),
            nodeCIDR: section.value("node_cidr", .nodeCIDR) ?? NodeNetworkSettings.defaultCIDR)
        section.finish()
        return settings
    }

    func egress(_ section: Section) -> (settings: EgressSettings, address: Found<HostPort>?) {
        var listeners = EgressSettings.Listeners()
        listeners.socket = section.value("socket", .socketPath.with(example: "/run/gotunnel/egress.sock"))
        listeners.allowUIDs =
            section.list("allow_uids", .number(0...4_294_967_294, example: "0"))?.map(\.value) ?? listeners.allowUIDs
        let address = section.found("addr", .address("127.0.0.1:17090", AddressForm(.localListener)))
        listeners.address = address?.value
        listeners.tls = section.section("tls").flatMap { serverTLS($0) }
        listeners.clientNames = section.list("client_names", .certificateName)?.map(\.value) ?? []
        let direct = section.list("direct", .cidr)?.map(\.value) ?? []

        if !section.has("socket"), !section.has("addr") {
            report.problem(
                section.line, section.path, "it has no listener", Hint.addition("socket: /run/gotunnel-egress/egress.sock"))
        }
        if section.has("addr") { requireMutualTLS(listeners, section) }
        section.finish()
        return (EgressSettings(listeners: listeners, direct: direct), address)
    }

    /// The egress listener reaches every kubelet and pod. The cluster's CA also signs kubelet certificates, so the client's
    /// name must be checked too.
    private func requireMutualTLS(_ listeners: EgressSettings.Listeners, _ section: Section) {
        let tls = section.node("tls")?.keys ?? []
        if !Set(["certificate", "key", "client_ca"]).isSubset(of: tls) {
            report.problem(
                section.line(of: "addr"), section.keyPath("tls"), "addr needs mutual TLS",
                "write tls: {certificate: FILE, key: FILE, client_ca: FILE}")
        }
        if !section.hasItems("client_names") {
            report.problem(
                section.line(of: "addr"), section.keyPath("client_names"), "addr needs the name in the apiserver's certificate",
                "list the names, such as client_names: [kube-apiserver-egress]")
        }
    }
}

/// Decodes `client.kubernetes`.
extension ClientDecoder {
    func kubernetes(_ section: Section) -> ClientKubernetesSettings {
        var node = ClientKubernetesSettings()
        node.intercept = InterceptSettings(section)
        node.intercept.includesApiserver = section.value("intercept_apiserver", .boolean) ?? true
        node.kubelet =
            section.value("kubelet", .address("\(node.kubelet)", AddressForm(.target, defaultPort: node.kubelet.port)))
            ?? node.kubelet
        node.nodeNetwork = NodeNetworkSettings(section)
        node.allowsDirectLinks = section.value("direct_links", .boolean) ?? true
        node.networks = NetworkPreferences(section) ?? NetworkPreferences()
        node.podCIDRs = section.list("pod_cidrs", .cidr)?.map(\.value) ?? []
        section.finish()
        return node
    }
}

extension NetworkPreferences {
    /// Nil without either key.
    init?(_ section: Section) {
        let lists: [[CIDR]?] = ["prefer_networks", "avoid_networks"].map { key in
            let networks: [CIDR]? = section.list(key, .cidr)?.map(\.value)
            if networks?.count ?? 0 > Self.limit {
                section.report.problem(
                    section.line(of: key), section.keyPath(key), "it has more than \(Self.limit) entries", "write larger networks"
                )
            }
            return networks
        }
        guard lists.contains(where: { $0 != nil }) else { return nil }
        self.init(preferred: lists[0] ?? [], avoided: lists[1] ?? [])
    }
}

extension InterceptSettings {
    /// Decodes the keys that servers and clients share.
    fileprivate init(_ section: Section) {
        self.init()
        self.includesPods = section.value("pod_network", .boolean) ?? false
        // The pod network also takes the next port.
        self.port = section.value("intercept_port", .number(1...65_534, example: "17443")) ?? self.port
        self.mark = section.value("mark", .packetMark) ?? self.mark
        // 253 to 255 are the kernel's own tables.
        self.routeTable = section.value("route_table", .number(256...2_147_483_647, example: "17000")) ?? self.routeTable
    }
}

extension NodeNetworkSettings {
    fileprivate init(_ section: Section) {
        self.init()
        self.isEnabled = section.value("node_network", .boolean) ?? false
        self.allowedPorts = section.list("allow_ports", .portRange)?.map(\.value) ?? []
        self.interfaceRoles = section.section("interfaces").map(Self.interfaceRoles) ?? [:]
    }

    private static func interfaceRoles(_ section: Section) -> [InterfacePattern: InterfaceRole] {
        var all: [Found<InterfacePattern>] = []
        var roles: [InterfacePattern: InterfaceRole] = [:]
        for role in InterfaceRole.allCases {
            // Each entry costs a few nftables rules.
            let listed: [Found<InterfacePattern>] = section.list(role.rawValue, .interfacePattern, most: 64) ?? []
            for pattern in listed { roles[pattern.value] = role }
            all += listed
        }
        section.report.duplicates(all.sorted { $0.line < $1.line }, what: "the interface", hint: "give it one role", same: ==)
        section.finish()
        return roles
    }
}

extension Rule where Value == InterfacePattern {
    /// Linux would allow the name `192.168.1.5`, but whoever writes that means an address.
    fileprivate static let interfacePattern = Rule("the name of an interface, which may end in *", example: "eth1") { text in
        let pattern = InterfacePattern(text)
        let isName: Bool = pattern.stem.utf8.allSatisfy { (0x21...0x7E).contains($0) && !"/:*,\"\\".utf8.contains($0) }
        return isName && (1...15).contains(pattern.stem.utf8.count) && IPAddress(text) == nil ? pattern : nil
    }
}

extension Rule where Value == CIDR {
    package static let nodeCIDR = Rule(
        "an IPv4 range from /8 to /29", example: "\"198.19.0.0/16\"", reading: NodeNetworkSettings.cidr)
}

extension ConfigNode {
    fileprivate var keys: [String] { if case .mapping(let entries) = content { entries.map(\.key) } else { [] } }
}

extension Rule where Value == String {
    fileprivate static let certificateName = Rule("the name in a certificate", example: "kube-apiserver-egress") { text in
        (1...253).contains(text.utf8.count) && text.utf8.allSatisfy { (0x20...0x7e).contains($0) } ? text : nil
    }
}

extension Rule where Value == UInt32 {
    fileprivate static let packetMark = Rule("a non-zero 32-bit packet mark", example: "0x1000") { text in
        let mark = text.hasPrefix("0x") ? UInt32(text.dropFirst(2), radix: 16) : UInt32(text)
        return mark == 0 ? nil : mark
    }
}
