import AdminModel
import Support

/// Joins a controller's own diagnosis and those of all other machines into the report of `doctor --nodes`. Pure.
///
/// Every machine is either covered, or named with the reason why it is not. One with nothing wrong gets no section, so that a
/// thousand healthy workers take one line.
struct FleetSummary {
    let own: DoctorReport.Section
    /// What this controller's traces have found.
    let culprits: [TraceVerdict.Culprit]
    let machines: [NodeRow]
    /// A machine is missing if time ran out before its turn.
    var answers: [DaemonID: InquiryAnswer] = [:]

    private static let namesShown: Int = 10

    private var others: [NodeRow] { self.machines.filter { $0.name != self.own.name || $0.role != .controller } }

    /// The machines at which this controller's own faults point.
    private var suspects: Set<String> {
        let named = Set<String>(
            self.own.checks.filter { $0.status == .fault }.flatMap { [$0.owner, $0.lead?.receiver] }.compactMap(\.self)
                + self.culprits.map(\.machine))
        let rows: [NodeRow] = self.others.filter { row in
            [row.name, row.nodeAddress, row.role == .controller ? row.addr : nil].contains { $0.map(named.contains) ?? false }
        }
        return Set(rows.map(\.name))
    }

    /// The likeliest to have a fault come first, in case time runs out.
    var toAsk: [DaemonID] {
        let suspects: Set<String> = self.suspects
        let online: [NodeRow] = self.others.filter { $0.state == .online }
        func rank(_ row: NodeRow) -> Int {
            suspects.contains(row.name) ? 0 : row.role == .controller ? 1 : row.findings.isEmpty ? 3 : 2
        }
        return (0...3).flatMap { wanted in online.filter { rank($0) == wanted } }.map(\.id)
    }

    /// This controller's section comes first.
    var sections: [DoctorReport.Section] {
        let suspects: Set<String> = self.suspects
        var diagnoses: [DaemonID: [Finding]] = [:]
        for (daemon, answer) in self.answers where answer.checks != nil {
            diagnoses[daemon] = RemoteDiagnosis.findings(in: answer, of: daemon.name, unasked: .skipped)
        }
        var own: DoctorReport.Section = self.own
        own.checks.removeAll { finding in
            let daemon = DaemonID(name: finding.owner ?? "", role: finding.check == .peers ? .controller : .worker)
            guard let risk = finding.risk, let diagnosis = diagnoses[daemon] else { return false }
            return diagnosis.contains { $0.isProblem && $0.check == risk.check }
        }
        own.checks += self.coverage(diagnoses)
        own.leftOut = self.others.filter { diagnoses[$0.id] == nil }.map(\.name)
        let byOwner: [String?: [Finding]] = Dictionary(grouping: self.own.checks, by: \.owner)
        return [own]
            + self.others.compactMap { row in
                guard let diagnosis = diagnoses[row.id] else { return nil }
                let news: [Finding] = self.news(in: diagnosis, of: row, besides: byOwner[row.name] ?? [])
                guard !news.isEmpty || suspects.contains(row.name) else { return nil }
                return RemoteDiagnosis.section(
                    of: row, named: row.name, news.orIfEmpty(Finding(.daemon, .ok, "finds nothing else wrong with itself")))
            }
    }

    /// For a controller whose server does not list the machines.
    static func unasked(_ own: DoctorReport.Section) -> DoctorReport.Section {
        var section: DoctorReport.Section = own
        section.checks.append(Finding(.daemon, .skipped, "no other machine was asked, because this server does not list them"))
        return section
    }

    /// Another controller also speaks of the whole cluster, mostly in the same words as this one.
    /// - Parameter about: what this controller has found out about that machine.
    private func news(in diagnosis: [Finding], of row: NodeRow, besides about: [Finding]) -> [Finding] {
        let causes: [String?] = self.culprits.map(\.cause)
        return diagnosis.filter { finding in
            guard finding.isProblem, !causes.contains(finding.cause), !finding.repeats(about) else { return false }
            guard row.role == .controller else { return true }
            return finding.check != .peers && !(finding.check.isAboutCluster && self.hasProblem(like: finding))
        }
    }

    /// A trace from here has followed the packet to its end, where another controller's has seen it only leave.
    private func hasProblem(like finding: Finding) -> Bool {
        self.own.checks.contains { own in
            guard own.isProblem, own.check == finding.check else { return false }
            let isAboutSameNode: Bool = own.machine.map { finding.subject == NodeHealthDiagnosis.subject(ofNode: $0) } ?? false
            return isAboutSameNode || (own.subject, own.message) == (finding.subject, finding.message)
        }
    }

    /// Who was asked, who was left out and why, and what those who were asked could not check.
    private func coverage(_ diagnoses: [DaemonID: [Finding]]) -> [Finding] {
        let others: [NodeRow] = self.others
        guard !others.isEmpty else { return [] }
        let leftOut: [String: [NodeRow]] = Dictionary(grouping: others.filter { diagnoses[$0.id] == nil }, by: self.absence)
        let absences: [Finding] = leftOut.sorted { $0.key < $1.key }.map { reason, rows in
            Finding(.daemon, .skipped, about: PrintableText.list(rows.map(\.name), limit: Self.namesShown), "left out: \(reason)")
        }
        var unchecked: [String: (finding: Finding, machines: [String])] = [:]
        for (daemon, diagnosis) in diagnoses.sorted(by: { $0.key.name < $1.key.name }) {
            for finding in diagnosis where finding.status == .skipped {
                unchecked["\(finding.check) \(finding.message)", default: (finding, [])].machines.append(daemon.name)
            }
        }
        let skipped: [Finding] = unchecked.sorted { $0.key < $1.key }.map { _, entry in
            let machines: String = PrintableText.list(entry.machines.withoutDuplicates(), limit: Self.namesShown)
            return Finding(
                entry.finding.check, .skipped, about: "on \(machines)", entry.finding.message, remedy: entry.finding.remedy)
        }
        let asked = "\(diagnoses.count) of \(counted(others.count, "other machine")) gave their own diagnosis"
        return [Finding(.daemon, .ok, asked)] + absences.limited() + skipped.limited(to: 20)
    }

    private func absence(of row: NodeRow) -> String {
        if row.role == .other { return "it has not joined gotunnel, or was removed" }
        guard row.state == .online else { return "it is \(row.state.rawValue)" }
        guard let answer = self.answers[row.id] else { return "time ran out; raise --timeout, or run gotunnelctl doctor NAME" }
        return answer.refusal ?? "its answer is empty"
    }
}

extension Finding {
    fileprivate var isProblem: Bool { self.status == .warning || self.status == .fault }
}

extension Finding.Check {
    /// Every controller that finds this finds the same.
    fileprivate var isAboutCluster: Bool { [.workers, .versions, .quorum, .nodes, .kubelet, .kubernetes, .paths].contains(self) }
}

extension ReportedFinding.Risk {
    /// The check under which the machine's own diagnosis has it.
    fileprivate var check: Finding.Check {
        switch self {
        case .configuration: .configuration
        case .unit: .daemon
        case .stateDirectory: .limits
        case .dns: .dns
        case .clock: .clock
        case .redundancy: .port
        case .quorum: .quorum
        }
    }
}
