import Addresses
import AdminModel
import Support

/// What a check has found out about one subject. It is one line of the report.
package struct Finding: Sendable, Equatable, Codable {
    package enum Check: String, Sendable, Codable, CaseIterable {
        case configuration, daemon, dns, address, route, port, identity, clock, mtu, congestion, limits, quorum, policy, expiry,
            services
        case interception, egress, kubernetes, kubelet, nodes, pods, workloads, firewall, workers, paths, offload, peers, versions
    }

    /// The cases are in order of severity.
    package enum Status: String, Sendable, Codable, CaseIterable {
        case ok, skipped, warning, fault
    }

    package let check: Check
    package let status: Status
    /// The address, file or Node in question; nil if the check has only one.
    package let subject: String?
    package let message: String
    /// Nil if there is nothing to do, or if the message is another component's and includes the remedy.
    package let remedy: String?
    /// What a trace has found to stop the packet. Two machines that report one cause give the same text.
    var cause: String?
    /// The machine that it is about, if `subject` says more than its name. Not part of the report.
    var machine: String?
    /// What that machine has reported of itself, if its own diagnosis would say the same. Not part of the report.
    var risk: ReportedFinding.Risk?
    /// The address that it is about. Not part of the report.
    var address: HostPort?
    /// The probe behind the finding, which `Tracer` can repeat. Not part of the report.
    var lead: Lead?
    /// The reading of the firewall's rules behind the finding, which yields to a trace. Not part of the report.
    var reading: FirewallReading?

    private enum CodingKeys: String, CodingKey { case check, status, subject, message, remedy, cause }

    /// The texts may quote other machines, so they are made printable here.
    init(_ check: Check, _ status: Status, about subject: String? = nil, _ message: String, remedy: String? = nil) {
        self.check = check
        self.status = status
        self.subject = subject.map { PrintableText.clean($0, limit: 400) }
        self.message = PrintableText.clean(message, limit: 1_000)
        self.remedy = remedy.map { PrintableText.clean($0, limit: 1_000) }
    }

    /// Another machine may have written the JSON, so its texts are made printable and short like any others.
    package init(from decoder: any Decoder) throws {
        let container = try decoder.container(keyedBy: CodingKeys.self)
        self.init(
            try container.decode(Check.self, forKey: .check), try container.decode(Status.self, forKey: .status),
            about: try container.decodeIfPresent(String.self, forKey: .subject),
            try container.decode(String.self, forKey: .message),
            remedy: try container.decodeIfPresent(String.self, forKey: .remedy))
        self.cause = try container.decodeIfPresent(String.self, forKey: .cause).map { PrintableText.clean($0, limit: 1_000) }
    }
}

extension Finding {
    /// The name of the machine that it may be about.
    var owner: String? { self.machine ?? self.subject }

    /// A check that could not run.
    init(_ check: Check, without what: String, _ error: any Error) {
        self.init(check, .skipped, "\(what) could not be checked: \(error)")
    }

    /// The same finding in other words.
    func reworded(_ status: Status, about subject: String?, _ message: String, remedy: String?) -> Finding {
        var finding = Finding(self.check, status, about: subject, message, remedy: remedy)
        finding.cause = self.cause
        finding.machine = self.owner
        finding.address = self.address
        finding.lead = self.lead
        return finding
    }

    func with(_ lead: Lead?) -> Finding {
        var finding: Finding = self
        finding.lead = lead
        return finding
    }
}

extension [Finding] {
    var hasFault: Bool { self.contains { $0.status == .fault } }

    /// Returns the findings, or `finding` alone if there are none.
    func orIfEmpty(_ finding: Finding) -> [Finding] { self.isEmpty ? [finding] : self }

    /// The most severe findings of one check, and a line that counts the rest.
    func limited(to limit: Int = 10) -> [Finding] {
        guard self.count > limit + 1 else { return self }
        let sorted = Finding.Status.allCases.reversed().flatMap { status in self.filter { $0.status == status } }
        let next = sorted[limit]
        return sorted.prefix(limit) + [Finding(next.check, next.status, "and \(self.count - limit) more")]
    }
}

/// `1 Node`, `2 Nodes`.
func counted(_ count: Int, _ noun: String) -> String { "\(count) \(noun)\(count == 1 ? "" : "s")" }
