import Addresses
import Support

extension LANHost {
    private static let example = "{address: 10.0.0.50, ports: [2049]}"
    private static let addressRule = Rule<CIDR>("an IPv4 address or a range", example: "10.0.0.50") { text, _ in
        if let range = IPAddress(text).map({ CIDR($0) }) ?? CIDR(text) { return .success(range) }
        return .failure(Self.rejection(ofAddress: text))
    }

    private static func rejection(ofAddress text: String) -> Rule<CIDR>.Rejection {
        let shown: String = PrintableText.quoted(text)
        if let endpoint = HostPort(text), let address = endpoint.address {
            return .init(message: "\(shown) has a port", hint: "write address: \(address), and put \(endpoint.port) into ports")
        }
        if let address = IPAddress(String(text.prefix { $0 != "/" })),
            case .failure(let rejection) = Rule.cidr.parse(text, false),
            let network = rejection.suggestion
        {
            return .init(
                message: rejection.message, hint: "write address: \(address) for that host, or \(network) for its network")
        }
        guard text.contains(where: \.isLetter), case .name? = Host(text) else { return .init() }
        return .init(message: "\(shown) is a name, and names are not resolved", hint: "use that host's IPv4 address")
    }

    /// Returns nil without the key.
    static func list(in kubernetes: Section, report: Report) -> [LANHost]? {
        let entries: [Section]? = kubernetes.sections("lan_hosts", example: Self.example, most: Self.limit)
        guard kubernetes.keys.contains("lan_hosts") else { return nil }
        return (entries ?? []).compactMap { Self.decode($0, report: report) }
    }

    private static func decode(_ entry: Section, report: Report) -> LANHost? {
        let earlierProblems: Int = report.count
        let range: CIDR? = entry.value("address", Self.addressRule)
        let ports: [PortRange] = entry.list("ports", .portRange, most: Self.portLimit)?.map(\.value) ?? []
        entry.finish()
        guard report.count == earlierProblems else { return nil }
        guard let range, !ports.isEmpty else {
            report.problem(entry.line, entry.path, "it needs an address and ports", Hint.example(Self.example))
            return nil
        }
        if ports.contains(where: { $0.first <= 53 && 53 <= $0.last }) {
            report.problem(
                entry.line(of: "ports"), entry.keyPath("ports"), "port 53 is never carried, because the links may depend on DNS",
                "leave it out")
            return nil
        }
        if let host = LANHost(range, ports: ports) { return host }
        report.problem(
            entry.line(of: "address"), entry.keyPath("address"), "\(range) cannot be routed to the controllers' network",
            "use an IPv4 address or a range of at most a /\(Self.shortestPrefix), and no loopback, link-local or multicast")
        return nil
    }
}
