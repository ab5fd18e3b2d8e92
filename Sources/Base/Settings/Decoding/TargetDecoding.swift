import Addresses
import Support

extension Rule where Value == TargetAddress {
    /// `host:port` or `unix:PATH`.
    package static func target(_ example: String) -> Rule {
        let network = Rule<HostPort>.address(example, AddressForm(.target))
        return Rule(network.expected, example: network.example) { text, quoted in
            // `unix:8080` is a port of a host named unix.
            if let address = HostPort(text) { return .success(.network(address)) }
            if text.lowercased().hasPrefix("unix:") { return socket(String(text.dropFirst(5))) }
            if text.hasPrefix("/"), case .success(let meant) = socket(text) {
                let message = "\(PrintableText.quoted(text)): the path of a socket needs the prefix unix:"
                return .failure(Rejection(message: message, suggestion: PrintableText.quoted(meant.description)))
            }
            return network.parse(text, quoted).map { .network($0) }.mapError { Rejection($0) }
        }
    }

    private static func socket(_ text: String) -> Result<TargetAddress, Rejection> {
        // Docker and gRPC write unix:///run/app.sock.
        let path = text.hasPrefix("///") ? String(text.dropFirst(2)) : text
        guard path.hasPrefix("/") else {
            let message = "expected an absolute path after unix:, found \(PrintableText.quoted(path))"
            return .failure(Rejection(message: message, hint: Hint.example("\"unix:/run/app/app.sock\"")))
        }
        return Rule<String>.socketPath.parse(path, true).map { .unix($0) }.mapError { _ in
            Rejection(message: "the path of a socket must be printable and at most 107 bytes", hint: "use a shorter path")
        }
    }
}

extension Rule.Rejection {
    /// The rejection of a rule that this one builds on.
    init<Other>(_ other: Rule<Other>.Rejection) {
        self.init(message: other.message, suggestion: other.suggestion, hint: other.hint)
    }
}

/// The keys that forwards, services and exposures have in common.
extension Section {
    func portProtocol() -> PortProtocol { value("protocol", .word(PortProtocol.self, example: "udp")) ?? .tcp }

    func proxyProtocol(over portProtocol: PortProtocol) -> ProxyProtocolVersion? {
        let version = found("proxy_protocol", .word(ProxyProtocolVersion.self, example: "v2", also: ["1": .v1, "2": .v2]))
        if let version, version.value == .v1, portProtocol == .udp {
            report.problem(version.line, version.path, "version 1 has no header for UDP", "write proxy_protocol: v2")
        }
        return version?.value
    }

    func idleTimeout(over portProtocol: PortProtocol) -> Duration? {
        let timeout = found("idle_timeout", .duration(.seconds(1)...Duration.seconds(24 * 3_600), example: "10m"))
        if let timeout, portProtocol == .tcp {
            report.problem(timeout.line, timeout.path, "only UDP flows end when idle", "remove it, or write protocol: udp")
        }
        return timeout?.value
    }

    func check(_ target: Found<TargetAddress>, carries portProtocol: PortProtocol) {
        guard portProtocol == .udp, case .unix = target.value else { return }
        report.problem(
            target.line, target.path, "a Unix socket cannot be a UDP target", "write host:port, or remove protocol: udp")
    }
}
