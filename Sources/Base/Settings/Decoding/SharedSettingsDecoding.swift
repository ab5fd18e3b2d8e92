import Addresses

extension SharedSettings {
    /// Bytes of text that the cluster stores.
    package static let sizeLimit = 256 << 10
    /// Entries of `kubernetes.allow_ports`. Each costs every Node some rules.
    private static let nodePortLimit: Int = 200

    /// Validates the keys as in a server's file. They may stand under `server:`, as they do there. Variables are not expanded,
    /// because each server has another environment.
    /// - Parameter name: stands for the text in messages.
    package init(parsing text: String, name: String) throws(SettingsError) {
        let text: String = Self.yaml(inStored: text)
        let report = Report(file: name)
        if text.utf8.count > Self.sizeLimit {
            report.problem(1, nil, "it is larger than \(Self.sizeLimit >> 10) KiB", "use patterns such as worker-* under clients")
        } else {
            Lookalike.check(text, report: report)
        }
        self.init()
        let isEmpty = text.split(whereSeparator: \.isNewline).allSatisfy {
            $0.first { !$0.isWhitespace }.map { $0 == "#" } ?? true
        }
        if report.count == 0, !isEmpty, let root = ConfigDocument.parse(text, report: report),
            let top = Section(root, path: "", line: 1, report: report)
        {
            self.decode(top.keys == ["server"] ? top.section("server") ?? top : top)
        }
        try report.throwProblems()
    }

    /// The admin API stores a text as it is posted, so a cluster or an export may hold one that begins with a byte order mark.
    package static func yaml(inStored text: String) -> String { String(text.trimmingPrefix("\u{feff}")) }

    private mutating func decode(_ section: Section) {
        let context = DecodingContext(
            role: .server, configEnvironment: .current(environment: [:]), readsFiles: false, isForeign: false, isCheck: false)
        let decoder = ServerDecoder(section, context)
        self.services = section.section("services").map(decoder.services) ?? []
        self.clients = section.section("clients").map(decoder.policies)
        if let redundancy = section.section("redundancy") {
            self.redundancy = Redundancy(
                workers: redundancy.value("workers", .boolean) ?? true, quorum: redundancy.value("quorum", .boolean) ?? true)
            redundancy.finish()
        }
        self.metrics = section.section("metrics").flatMap(MetricsSettings.decode)
        if let exposures = section.section("exposures") {
            self.ports = exposures.list("ports", .portRange)?.map(\.value)
            self.allowBind = exposures.list("allow_bind", .ipAddress)?.map(\.value)
            self.portShares = PortShare.list(in: exposures)
            exposures.finish()
        }
        if let kubernetes = section.section("kubernetes") {
            let ports: [PortRange] = kubernetes.list("allow_ports", .portRange)?.map(\.value) ?? []
            if ports.count > Self.nodePortLimit {
                decoder.report.problem(
                    kubernetes.line(of: "allow_ports"), kubernetes.keyPath("allow_ports"),
                    "it has more than \(Self.nodePortLimit) entries", "use ranges, such as 9100-9199")
            }
            self.nodePorts = ports
            self.directLinks = kubernetes.value("direct_links", .boolean)
            self.podPorts = kubernetes.value("pod_ports", .boolean)
            self.networks = NetworkPreferences(kubernetes)
            self.lanHosts = LANHost.list(in: kubernetes, report: decoder.report)
            self.isolatedNodes = kubernetes.list("isolated_nodes", .pattern.with(example: "n1"))?.map(\.value)
            self.distribution = kubernetes.value("distribution", .word(Distribution.self, example: "k3s"))
            kubernetes.finish()
        }
        section.finish(elsewhere: Self.place)
    }

    /// Returns the section that a key at the left margin belongs in.
    private static func place(of key: String) -> String? {
        switch key {
        case "allow_ports", "direct_links", "pod_ports", "prefer_networks", "avoid_networks", "lan_hosts", "distribution",
            "isolated_nodes":
            "kubernetes:"
        case "ports", "allow_bind", "shared": "exposures:"
        default: nil
        }
    }
}
