import Addresses
import Support

/// Decodes `client.exposures`. An entry with a range of ports becomes one exposure for each port.
struct ExposureDecoder {
    /// A mapped port, which only one exposure may have.
    private struct Claim: Equatable, CustomStringConvertible {
        var port: Int
        var portProtocol = PortProtocol.tcp

        var description: String { portProtocol == .udp ? "\(port)/udp" : "\(port)" }
    }

    private let section: Section
    private var report: Report { section.report }
    private var exposures: [ExposureSettings] = []
    private var names: [Found<String>] = []
    private var claims: [Found<Claim>] = []

    /// `exposures`, after what `local_ports` and `remote_port` give.
    static func decode(_ section: Section) -> [ExposureSettings] {
        var decoder = ExposureDecoder(section: section)
        for (settings, name, port) in LegacyPorts(section).exposures() {
            decoder.exposures.append(settings)
            decoder.names.append(name)
            if let port { decoder.claims.append(Found(value: Claim(port: port.value), line: port.line, path: port.path)) }
        }
        let example = "{name: kubelet, target: \"127.0.0.1:20101\", remote_port: 20101}"
        for entry in section.sections("exposures", example: example, most: Bounds.exposures) ?? [] { decoder.add(entry) }
        decoder.checkTogether()
        return decoder.exposures
    }

    private mutating func add(_ entry: Section) {
        let name = entry.found("name", .label)
        if !entry.has("name") {
            report.problem(entry.line, entry.keyPath("name"), "an exposure needs a name", Hint.addition("name: kubelet"))
        }
        let targets = entry.found("target", Self.targets)
        if !entry.has("target") {
            report.problem(
                entry.line, entry.keyPath("target"), "an exposure needs a target", Hint.addition("target: \"127.0.0.1:10250\""))
        }
        let ports = entry.found("remote_port", Self.remotePorts(count: targets?.value.count ?? 1))
        let portProtocol = entry.portProtocol()
        let bind = entry.value("bind", .ipAddress)
        let proxyProtocol = entry.proxyProtocol(over: portProtocol)
        let idleTimeout = entry.idleTimeout(over: portProtocol)
        let sources: [CIDR]? = allowFrom(of: entry, bind: bind, ports: ports?.value)
        entry.finish()
        if let ports, ports.value == 0...0, portProtocol == .udp || bind != nil {
            report.problem(
                ports.line, ports.path, "a dynamic port cannot have \(bind == nil ? "protocol: udp" : "bind")",
                "use a fixed port, such as remote_port: 20022")
        }
        guard let name, let targets, let first = targets.value.first else { return }
        entry.check(Found(value: first, line: targets.line, path: targets.path), carries: portProtocol)
        guard ports.map({ matches($0, targets.value.count) }) ?? true, fits(name, targets.value) else { return }
        let added = targets.value.enumerated().map { index, target in
            var exposure = ExposureSettings(
                name: Self.name(name.value, of: target, among: targets.value), target: target,
                remotePort: ports.map { $0.value == 0...0 ? 0 : $0.value.lowerBound + index })
            exposure.portProtocol = portProtocol
            exposure.bind = bind
            exposure.proxyProtocol = proxyProtocol
            exposure.idleTimeout = idleTimeout
            exposure.allowFrom = sources
            return exposure
        }
        record(added, name: name, ports: ports)
    }

    private func allowFrom(of entry: Section, bind: IPAddress?, ports: ClosedRange<Int>?) -> [CIDR]? {
        guard let sources = entry.list("allow_from", .cidr)?.map(\.value) else { return nil }
        func refuse(_ message: String, _ hint: String) {
            report.problem(entry.line(of: "allow_from"), entry.keyPath("allow_from"), message, hint)
        }
        let excess: Int = (PortBinding(address: bind, sources: sources).text?.utf8.count ?? 0) - PortBinding.textLimit
        if !entry.hasItems("allow_from") {
            refuse("it lists no range", "add one, such as \"192.0.2.0/24\", or remove the key to admit any source")
        } else if !entry.has("remote_port") || ports == 0...0 {
            refuse("it needs a fixed mapped port", Hint.addition("remote_port: 20022"))
        } else if excess > 0 {
            refuse("the list is \(excess) characters too long", "merge some ranges, or filter in the controllers' firewall")
        }
        return sources
    }

    /// Of two ranges that overlap, only the first name and port that they share is reported.
    private mutating func record(_ added: [ExposureSettings], name: Found<String>, ports: Found<ClosedRange<Int>>?) {
        exposures += added
        guard exposures.count - added.count <= Bounds.exposures else { return }
        names += Self.upToFirstDuplicate(added.map(\.name), of: names, at: name.line, name.path)
        guard let ports, ports.value != 0...0 else { return }
        let wanted = zip(ports.value, added).map { Claim(port: $0, portProtocol: $1.portProtocol) }
        claims += Self.upToFirstDuplicate(wanted, of: claims, at: ports.line, ports.path)
    }

    private static func upToFirstDuplicate<Value: Equatable>(
        _ values: [Value], of known: [Found<Value>], at line: Int, _ path: String
    ) -> [Found<Value>] {
        let duplicate = values.firstIndex { value in known.contains { $0.value == value } }
        return values.prefix((duplicate ?? values.count) + 1).map { Found(value: $0, line: line, path: path) }
    }

    private func checkTogether() {
        if exposures.count > Bounds.exposures {
            let counting = section.has("local_ports") ? "together with local_ports" : "with each port of a range"
            report.problem(
                section.line(of: "exposures"), section.keyPath("exposures"),
                "expected at most \(Bounds.exposures) \(counting), found \(exposures.count)", "remove some")
        }
        report.duplicates(names, what: "the name", hint: "choose another name", same: ==)
        report.duplicates(claims, what: "the mapped port", hint: "choose another port", same: ==)
    }

    // MARK: Ranges

    private static func name(_ name: String, of target: TargetAddress, among all: [TargetAddress]) -> String {
        guard all.count > 1, let port = target.hostPort?.port else { return name }
        return "\(name)-\(port)"
    }

    private func fits(_ name: Found<String>, _ targets: [TargetAddress]) -> Bool {
        if targets.allSatisfy({ Names.label(Self.name(name.value, of: $0, among: targets)) != nil }) { return true }
        report.problem(name.line, name.path, "with the port of a range appended, it exceeds 63 bytes", "shorten it to 57")
        return false
    }

    private func matches(_ ports: Found<ClosedRange<Int>>, _ count: Int) -> Bool {
        if ports.value == 0...0 || ports.value.count == count { return true }
        let first = min(ports.value.lowerBound, 65_536 - count)
        let counted = { (count: Int) in count == 1 ? "1 port" : "\(count) ports" }
        report.problem(
            ports.line, ports.path, "it has \(counted(ports.value.count)), but the target has \(counted(count))",
            "write remote_port: " + (count == 1 ? "\(first), or a range in the target" : "\"\(first)-\(first + count - 1)\""))
        return false
    }

    /// One target, or `host:FIRST-LAST`.
    private static let targets: Rule<[TargetAddress]> = {
        let one = Rule<TargetAddress>.target("127.0.0.1:10250")
        return Rule(one.expected, example: one.example) { text, quoted in
            let prefix: Substring = text.lastIndex(of: ":").map { text[...$0] } ?? ""
            guard case let ports = String(text.dropFirst(prefix.count)), isRange(ports),
                let host = try? AddressForm(.target).parse("\(prefix)1").get().host
            else { return one.parse(text, quoted).map { [$0] }.mapError { .init($0) } }
            guard let range = PortRange(ports.filter { $0 != " " }) else {
                let message = "\(PrintableText.quoted(text)): its ports are not an ascending range within 1 to 65535"
                return .failure(.init(message: message, hint: Hint.example("\"\(prefix)3000-3009\"")))
            }
            guard case let count = range.last - range.first + 1, count <= Bounds.exposures else {
                let message = "\(PrintableText.quoted(text)): a client can expose at most \(Bounds.exposures) ports"
                return .failure(.init(message: message, hint: "shorten the range"))
            }
            return .success((0..<count).compactMap { HostPort(host: host, port: range.first + $0).map { .network($0) } })
        }
    }()

    /// One port, 0 for a dynamic one, or `FIRST-LAST`.
    /// - Parameter count: how many the target has, for the hint.
    private static func remotePorts(count: Int) -> Rule<ClosedRange<Int>> {
        let one = Rule<Int>.number(0...65_535, example: "20022")
        let range = "\"21000-\(21_000 + count - 1)\""
        return Rule(count == 1 ? one.expected : "a range of ports", example: count == 1 ? one.example : range) { text, quoted in
            if text.lowercased().hasSuffix("/udp") {
                return .failure(.init(hint: "remove /udp and write protocol: udp"))
            }
            guard isRange(text) else { return one.parse(text, quoted).map { $0...$0 }.mapError { .init($0) } }
            return Rule<PortRange>.portRange.parse(text.filter { $0 != " " }, quoted).map { $0.first...$0.last }.mapError {
                .init(message: $0.message, suggestion: $0.suggestion)
            }
        }
    }

    /// Whether it is meant as a range: two numbers and a hyphen, with or without spaces around that.
    private static func isRange(_ text: String) -> Bool {
        let ends = text.split(separator: "-", omittingEmptySubsequences: false)
        return ends.count == 2 && ends.allSatisfy { UInt(String($0).trimming(" ")) != nil }
    }
}
