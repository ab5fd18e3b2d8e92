import Addresses

/// The original gotunnel's `local_ports` and `remote_port`, as exposures.
struct LegacyPorts {
    /// The original's mapped port when `remote_port` was unset or 0.
    static let defaultRemotePort = 10_022

    let section: Section

    init(_ section: Section) {
        self.section = section
    }

    /// One exposure `port-N` of 127.0.0.1:N for each port; the first has the mapped port.
    func exposures() -> [(settings: ExposureSettings, name: Found<String>, port: Found<Int>?)] {
        let locals = section.list("local_ports", .number(1...65_535, example: "22"), most: Bounds.exposures) ?? []
        let remote = section.found("remote_port", .number(0...65_535, example: "20022"))
        if let remote, !section.has("local_ports"), !section.isOriginal(.client) {
            section.report.notice(
                remote.line, remote.path, "it maps nothing without local_ports; write remote_port in an exposure")
        }
        return locals.enumerated().compactMap { index, local in
            guard let target = HostPort(host: .address(.loopback), port: local.value).map(TargetAddress.network) else {
                return nil
            }
            let name = Found(value: "port-\(local.value)", line: local.line, path: local.path)
            guard index == 0 else { return (ExposureSettings(name: name.value, target: target), name, nil) }
            let written = remote.flatMap { $0.value == 0 ? nil : $0 }
            let port = written ?? Found(value: Self.defaultRemotePort, line: local.line, path: local.path)
            return (ExposureSettings(name: name.value, target: target, remotePort: port.value), name, port)
        }
    }
}

/// Startup notices about how this version treats a file of the original gotunnel differently.
struct LegacyNotices {
    /// The original's keys. A section with no others is treated as one of its files.
    static let serverKeys: Set<String> = ["addr", "token", "log_level", "log_lang"]
    static let clientKeys: Set<String> = [
        "name", "token", "server_addr", "local_ports", "remote_port", "heartbeat_interval", "heartbeat_timeout",
        "health_check_interval",
        "log_level", "log_lang",
    ]

    let section: Section
    private var report: Report { section.report }

    init(_ section: Section) {
        self.section = section
    }

    func server() {
        guard section.isOriginal(.server) else { return }
        report.notice(
            section.line, section.path, "both ends must be this version: clients of the original gotunnel are not supported")
        report.notice(
            section.line, section.path,
            "mapped ports listen on 127.0.0.1, not on every address as in the original; exposures: {bind: \"0.0.0.0\"} restores that"
        )
    }

    func client(_ settings: ClientSettings) {
        if section.isOriginal(.client) {
            report.notice(
                section.line, section.path, "both ends must be this version: a server of the original gotunnel is not supported")
            defaults(settings)
            defaultPort()
        }
        localPorts()
    }

    /// Notes the unset keys whose defaults are shorter than the original's.
    private func defaults(_ settings: ClientSettings) {
        let originals: [(key: String, now: Duration, then: Duration)] = [
            ("heartbeat_interval", settings.heartbeatInterval, .seconds(10)),
            ("heartbeat_timeout", settings.heartbeatTimeout, .seconds(30)),
            ("health_check_interval", settings.healthCheckInterval, .seconds(30)),
        ]
        let shorter = originals.filter { !section.has($0.key) && $0.now < $0.then }
        guard !shorter.isEmpty else { return }
        let keys = shorter.map(\.key).joined(separator: ", ")
        let values = shorter.map { DurationText.format($0.then) }
        // As in "10s, 30s and 30s".
        let listed = (values.dropLast(2) + [values.suffix(2).joined(separator: " and ")]).joined(separator: ", ")
        report.notice(section.line, section.path, "\(keys): shorter by default than the original's \(listed)")
    }

    private func defaultPort() {
        guard !section.hasItems("local_ports") else { return }
        report.notice(
            section.line(of: "local_ports"), section.keyPath("local_ports"),
            "without a port here the original mapped port 22 of this machine to remote_port (\(LegacyPorts.defaultRemotePort) if unset); "
                + "now nothing is exposed: write local_ports: [22] to restore that")
    }

    private func localPorts() {
        guard case .list(let items) = section.node("local_ports")?.content, !items.isEmpty else { return }
        let ports = items.compactMap { item in
            if case .text(let text, _) = item.content { Int(text) } else { nil }
        }
        let line = section.line(of: "local_ports")
        let path = section.keyPath("local_ports")
        report.notice(
            line, path,
            "the server listens for it on 127.0.0.1 unless its exposures.bind says otherwise; the original listened on every address"
        )
        if ports.count > 1 {
            let further = ports.dropFirst().prefix(8).map { "port-\($0)" }.joined(separator: ", ")
            report.notice(
                line, path,
                "the original ignored all but the first; here the others are exposures too, without a mapped port: \(further)")
        }
        if ports.contains(6_443) {
            report.notice(
                line, path,
                "6443 exposes this machine's own port to the server; to let local programs reach the controllers' kube-apiserver, "
                    + "use a forward instead, such as forwards: [{listen: \"127.0.0.1:6443\", service: apiserver}], "
                    + "and on a controller run gotunnelctl service add apiserver 6443")
        }
    }
}

extension Section {
    /// Whether it could be from the original gotunnel: it has no newer key.
    func isOriginal(_ role: Role) -> Bool {
        keys.allSatisfy((role == .server ? LegacyNotices.serverKeys : LegacyNotices.clientKeys).contains)
    }
}
