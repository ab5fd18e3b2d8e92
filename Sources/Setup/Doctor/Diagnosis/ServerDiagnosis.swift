import Addresses
import AdminModel
import Settings
import Support

/// The checks `dns`, `address`, `route`, `port`, `mtu`, `identity` and `clock`, from the bottom up.
struct ServerDiagnosis {
    var servers: [ServerFacts]
    /// This machine's server, if the checks are about one.
    var own: (name: String, cluster: String?)?

    /// The servers that a client has heard of at each address.
    var names: [HostPort: Set<String>] = [:]
    /// `server.addr` of this machine's server.
    var listener: HostPort?
    /// A client's, if it runs.
    var redundancy: RedundancyStatus?
    /// A controller has asked for this diagnosis, and knows by itself which controllers are down.
    var isForController: Bool = false
    /// Seconds. Invitations last an hour, and certificates and Kubernetes tokens are valid from about when they are issued.
    private static let clockTolerance = (warning: 2.0, fault: 60.0)

    /// One address with the context for judging it.
    private struct Subject {
        var endpoint: ServerFacts.Endpoint
        var kind: ServerTarget.Kind
        var label: String
        var isProxied: Bool
        /// The name that has resolved to the address.
        var name: String?
        /// The address is a name's AAAA record.
        var isIPv6Record: Bool
        /// What it means if this address does not work.
        var severity: Finding.Status

        func finding(_ check: Finding.Check, _ status: Finding.Status, _ message: String, remedy: String? = nil) -> Finding {
            var finding = Finding(check, status, about: self.label, message, remedy: remedy)
            finding.address = self.endpoint.address
            return finding
        }
    }

    var findings: [Finding] {
        var needed: ServerDiagnosis = self
        needed.servers = self.servers.filter { self.excuse(for: $0) == nil }
        return needed.findings(besides: self.servers.compactMap(self.excuse) + self.dependence)
    }

    /// A dialled worker has no other finding about the controllers.
    var dependence: [Finding] {
        guard let redundancy else { return [] }
        let direct: String = redundancy.controllers.joined(separator: ", ")
        return switch redundancy.state {
        case .redundant: [Finding(.port, .ok, about: "redundancy", "reaches \(direct) without another controller's help")]
        case .dependent:
            [Finding(.port, redundancy.sharedAddress == nil ? .fault : .warning, about: "redundancy", redundancy.reason ?? "")]
        case .pending: [Finding(.port, .skipped, about: "redundancy", "it is still dialling a second controller")]
        case .waived, .unchecked: []
        }
    }

    /// Whether no packet leaves this machine for any other server.
    var isUnrouted: Bool {
        let endpoints: [ServerFacts.Endpoint] = self.servers.filter { !$0.target.kind.isOwn }.flatMap(\.endpoints)
        return !endpoints.isEmpty && endpoints.allSatisfy(\.isUnrouted)
    }

    /// Whether some server answers on a path that works.
    var reachesAServer: Bool {
        self.servers.flatMap(\.endpoints).contains { $0.outcome.identity != nil && $0.packetLimit == nil }
    }

    /// Says why an address at which nothing answers is no problem; nil if it is one.
    private func excuse(for server: ServerFacts) -> Finding? {
        guard server.isSilent else { return nil }
        let address: HostPort = server.target.address
        if let first = server.endpoints.first, server.endpoints.allSatisfy(\.isUnrouted),
            self.hasOtherFamily(server, than: first),
            let diagnosis = ConnectionDiagnosis.of(first, isProxied: false)
        {
            return Finding(.port, .skipped, about: "\(address)", "\(diagnosis.message), and uses the other family")
        }
        // A client that reaches no other address has to make do with these.
        guard self.own != nil || self.servers.contains(where: \.isServed) else { return nil }
        let reached = Set(self.servers.flatMap(\.endpoints).compactMap { $0.outcome.identity?.name.lowercased() })
        // A server may have one address for its LAN and one for the outside.
        if let names = self.names[address], names.isSubset(of: reached) {
            return Finding(.port, .skipped, about: "\(address)", "no answer, but its server answers at another address")
        }
        if self.redundancy?.state == .waived {
            return Finding(.port, .skipped, about: "\(address)", "no answer, but the cluster settings require no redundancy")
        }
        // Such as a witness, which no worker needs to reach.
        if self.isForController, self.redundancy?.state == .redundant, server.target.kind == .optional {
            return Finding(.port, .skipped, about: "\(address)", "no answer at \(address), but it reaches two other controllers")
        }
        guard server.target.kind == .unlisted else { return nil }
        return Finding(.port, .skipped, about: "\(address)", "no answer, but the cluster does not list this address")
    }

    /// Whether a client gets further with another address of what may be the same server.
    private func hasOtherFamily(_ server: ServerFacts, than endpoint: ServerFacts.Endpoint) -> Bool {
        guard self.own == nil else { return false }
        let names: Set<String>? = self.names[server.target.address]
        return self.servers.contains { other in
            let isAnother: Bool = names?.isDisjoint(with: self.names[other.target.address] ?? []) ?? false
            return !isAnother && other.endpoints.contains { $0.isOfBetterFamily(than: endpoint) }
        }
    }

    private func findings(besides gone: [Finding]) -> [Finding] {
        let subjects = self.servers.flatMap(Self.subjects)
        let answering = subjects.filter { $0.endpoint.outcome.identity != nil }
        let others = answering.filter { !$0.kind.isOwn }
        let isAlone = self.servers.allSatisfy(\.target.kind.isOwn)
        let none = isAlone ? "there is no other server" : "needs a handshake with \(self.own == nil ? "a" : "another") server"
        let connections: [Finding] = subjects.map { self.unservedRecord($0) ?? Self.connection($0) }
        let local: [Finding] = Self.merged(connections.filter { $0.check != .port })
        let checks: [(Finding.Check, [Finding])] = [
            (.port, connections.filter { $0.check == .port } + self.servers.compactMap(Self.bypass) + gone),
            (.mtu, subjects.compactMap(Self.mtu)),
            (.identity, subjects.compactMap { self.identity($0, among: answering) }),
            (.clock, others.compactMap(Self.clock)),
        ]
        return self.servers.compactMap(Self.dns).limited().orIfEmpty(Finding(.dns, .ok, "no server is given by name")) + local
            + checks.flatMap { check, findings in findings.limited().orIfEmpty(Finding(check, .skipped, none)) }
    }

    /// One cause on this machine is one line, however many servers it hides.
    private static func merged(_ findings: [Finding]) -> [Finding] {
        Dictionary(grouping: findings, by: \.message).sorted { $0.key < $1.key }.map { message, group in
            let worst: Finding = group.first { $0.status == .fault } ?? group[0]
            let subject: String = PrintableText.list(group.compactMap(\.subject), limit: 6)
            return Finding(worst.check, worst.status, about: subject, message, remedy: worst.remedy)
        }
    }

    private static func subjects(of server: ServerFacts) -> [Subject] {
        // A name often has an address that is of no use here, such as IPv6 on an IPv4 network.
        let isServed = server.isServed
        let usable: [ServerFacts.Endpoint] = server.endpoints.filter { endpoint in
            // Workers may have a family that this controller lacks.
            server.target.kind == .advertised || !server.endpoints.contains { $0.isOfBetterFamily(than: endpoint) }
        }
        return usable.map { endpoint in
            let isName = endpoint.address.host != server.target.address.host
            return Subject(
                endpoint: endpoint, kind: server.target.kind,
                label: "\(server.target.address)" + (isName ? " (\(endpoint.address.host))" : "")
                    + (server.proxy.map { " via \($0)" } ?? ""),
                isProxied: server.proxy != nil, name: isName ? "\(server.target.address.host)" : nil,
                isIPv6Record: isName && endpoint.address.address?.isIPv6 ?? false,
                severity: isServed && endpoint.outcome.identity == nil ? .warning : server.target.kind.severity)
        }
    }

    private static func dns(_ server: ServerFacts) -> Finding? {
        guard case .name(let name) = server.target.address.host else { return nil }
        if let proxy = server.proxy { return Finding(.dns, .ok, about: name, "left to the proxy \(proxy)") }
        if let failure = server.lookupFailure {
            return Finding(
                .dns, server.target.kind.severity, failure,
                remedy: "correct the name, its DNS record or /etc/resolv.conf, or add it to /etc/hosts")
        }
        return Finding(.dns, .ok, about: name, server.endpoints.map { "\($0.address.host)" }.joined(separator: ", "))
    }

    private static func bypass(_ server: ServerFacts) -> Finding? {
        server.bypassedProxy.map {
            Finding(
                .port, .warning, about: "\(server.target.address)", "answers directly, but not via \($0) from the environment",
                remedy: "add the server to NO_PROXY, or set client.proxy to none")
        }
    }

    private func unservedRecord(_ subject: Subject) -> Finding? {
        guard subject.isIPv6Record, subject.endpoint.isSilent else { return nil }
        func remedy(port: Int) -> String { "run gotunnelctl readdress --listen '[::]:\(port)'" }
        if subject.kind == .advertised, let listener, let address = listener.address, !address.isIPv6 {
            return subject.finding(
                .port, .warning, "nobody listens at this AAAA record: server.addr is \(listener), which is only IPv4",
                remedy: "\(remedy(port: listener.port)), or remove the record")
        }
        guard !subject.kind.isOwn, case .connectionRefused = subject.endpoint.outcome else { return nil }
        return subject.finding(
            .port, subject.severity, "connection refused: nobody listens at this AAAA record",
            remedy: "start gotunnel-server there; if it runs, \(remedy(port: subject.endpoint.address.port)) there")
    }

    private static func connection(_ subject: Subject) -> Finding {
        if subject.endpoint.isErratic {
            return subject.finding(
                .port, .warning, "answers only some connections in time",
                remedy: "check whether the path is slow or loses packets, or the server is short of CPU")
        }
        guard let diagnosis = ConnectionDiagnosis.of(subject.endpoint, isProxied: subject.isProxied) else {
            return subject.finding(.port, .ok, "open")
        }
        let hairpin =
            "a NAT may keep a machine from reaching itself; if workers cannot connect either, run gotunnelctl doctor on one"
        let mayBeHairpin: Bool = subject.kind == .advertised && diagnosis.check == .port
        // A stale record looks like any other address at which no server answers.
        let record: String? = subject.name.map { "check that \($0) still leads to the controller" }
        let remedies: [String?] = [diagnosis.check == .port ? record : nil, mayBeHairpin ? hairpin : diagnosis.remedy]
        return subject.finding(
            diagnosis.check, subject.severity, diagnosis.message, remedy: remedies.compactMap(\.self).joined(separator: "; "))
    }

    private func identity(_ subject: Subject, among answering: [Subject]) -> Finding? {
        // Whatever answers behind a DNAT rule is not the server.
        guard subject.endpoint.evidence == nil else { return nil }
        switch subject.endpoint.outcome {
        case .rejected(let reason, isTokenRefused: true):
            if let other = answering.first?.endpoint.outcome.identity {
                return subject.finding(
                    .identity, subject.severity, "does not know this worker's token, although \(other.name) does",
                    remedy: "run gotunnelctl doctor on that controller")
            }
            let remedy = "if that finds no fault, run gotunnelctl invite on a controller, and join again here"
            return subject.finding(.identity, subject.severity, reason, remedy: remedy)
        case .rejected(let reason, _), .failed(let reason): return subject.finding(.identity, subject.severity, reason)
        default: break
        }
        guard let identity = subject.endpoint.outcome.identity else { return nil }
        if let conflict = self.conflict(of: identity, subject, among: answering) { return conflict }
        let summary = "\(identity.name), \(identity.software)"
        switch subject.endpoint.outcome {
        case .answered(let answer): return subject.finding(.identity, .ok, "\(summary), certificate sha256:\(answer.certificate)")
        case .unverified(_, let reason) where !subject.kind.isOwn:
            return subject.finding(.identity, .skipped, "says it is \(summary); not verified, because \(reason)")
        default: return subject.finding(.identity, .ok, summary)
        }
    }

    private func conflict(of identity: ProbeOutcome.Identity, _ subject: Subject, among answering: [Subject]) -> Finding? {
        let others = answering.compactMap { other in other.endpoint.outcome.identity.map { (label: other.label, server: $0) } }
        // Servers behind one load balancer all advertise its address.
        let isInOwnCluster = !identity.cluster.isEmpty && identity.cluster == self.own?.cluster
        if subject.kind.isOwn, let own = self.own, identity.name != own.name, !isInOwnCluster {
            return subject.finding(
                .identity, .fault, "\(identity.name) answers, not \(own.name)", remedy: "correct server.addr or server.advertise")
        }
        if let twin = others.first(where: { $0.server.name == identity.name && $0.server.installation != identity.installation })
        {
            return subject.finding(
                .identity, .fault, "the server at \(twin.label) is also called \(identity.name)", remedy: "give each its own name"
            )
        }
        let expected = self.own?.cluster ?? others.map(\.server.cluster).first { !$0.isEmpty }
        guard let expected, !identity.cluster.isEmpty, identity.cluster != expected else { return nil }
        return subject.finding(
            .identity, self.own == nil ? .warning : .fault,
            "\(identity.name) belongs to cluster \(identity.cluster), not \(expected)",
            remedy:
                "remove the address, or have that server join with an empty state directory, which loses its own workers and settings"
        )
    }

    private static func clock(_ subject: Subject) -> Finding? {
        guard case .answered(let answer) = subject.endpoint.outcome else { return Self.unmeasured(.clock, subject) }
        let offset = answer.clockOffset
        // Only the part that the round trip cannot explain.
        let skew = max(offset.lowerBound, -offset.upperBound, 0)
        guard skew >= Self.clockTolerance.warning else { return subject.finding(.clock, .ok, "agrees with this machine's") }
        return subject.finding(
            .clock, skew >= Self.clockTolerance.fault ? .fault : .warning,
            "its clock is \(HumanText.duration(skew)) \(offset.lowerBound > 0 ? "ahead of" : "behind") this machine's",
            remedy: "enable NTP on both (timedatectl set-ntp true)")
    }

    private static func mtu(_ subject: Subject) -> Finding? {
        if let limit = subject.endpoint.packetLimit {
            return subject.finding(
                .mtu, subject.severity, "path MTU black hole: packets of \(limit) bytes pass, but full-sized ones are dropped",
                remedy: "run ip link set DEVICE mtu \(limit) for the uplink, or let ICMP \"packet too big\" through on the path")
        }
        guard !subject.endpoint.isErratic else { return subject.finding(.mtu, .skipped, "too many connections stall") }
        guard case .answered = subject.endpoint.outcome else { return Self.unmeasured(.mtu, subject) }
        return subject.finding(.mtu, .ok, "full-sized packets pass in both directions")
    }

    private static func unmeasured(_ check: Finding.Check, _ subject: Subject) -> Finding? {
        guard case .unverified(_, let reason) = subject.endpoint.outcome, !subject.kind.isOwn else { return nil }
        return subject.finding(check, .skipped, reason)
    }
}

extension ServerTarget.Kind {
    fileprivate var severity: Finding.Status { self == .required || self == .listener ? .fault : .warning }
}

extension ServerFacts.Endpoint {
    /// Whether it makes the other's family unnecessary. If nothing answers here either, a missing route may well be the cause.
    fileprivate func isOfBetterFamily(than other: ServerFacts.Endpoint) -> Bool {
        guard other.isUnrouted, self.isIPv6 != other.isIPv6 else { return false }
        guard case .unreachable = self.outcome, self.evidence != .answersPing else { return true }
        return other.evidence == .noAddress && self.evidence != .noAddress
    }
}
