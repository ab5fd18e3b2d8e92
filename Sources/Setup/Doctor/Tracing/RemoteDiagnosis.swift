import Addresses
import AdminClient
import AdminModel
import Support

/// Another machine's own diagnosis, as a section of this controller's report.
package enum RemoteDiagnosis {
    /// `gotunnelctl doctor NAME`.
    /// - Parameter configuration: this controller's.
    package static func report(
        on machine: String, through admin: AdminClient, under configuration: ConfigurationCheck, timeout: Duration
    ) async throws -> DoctorReport {
        let fleet: Fleet = try await Fleet(admin)
        guard let name = fleet.daemon(at: machine.lowercased()) else {
            // The server also knows a machine by its Node's name, and says so if it does not know it at all.
            let answer: InquiryAnswer = try await admin.inquire(Inquiry(.diagnose), of: machine)
            return DoctorReport([Self.section(of: nil, named: machine, Self.findings(in: answer, of: machine, unasked: .fault))])
        }
        var sections: [DoctorReport.Section] = []
        for row in fleet.machines where row.name == name && row.role != .other {
            let answer: InquiryAnswer = try await admin.inquire(Inquiry(.diagnose), of: name, as: row.role)
            var findings: [Finding] = Self.findings(in: answer, of: name, unasked: .fault)
            if answer.checks == nil, let worker = try await Self.offlineWorker(row, admin) {
                findings = Self.findings(ofOffline: worker, now: .now())
            } else if row.role == .worker {
                // Its daemon cannot enter a pod, but this controller can call one.
                let seen: [Finding] = await Examination.findings(
                    aboutNode: row, of: fleet, under: configuration, timeout: timeout
                ).result
                findings = findings.filter { !$0.repeats(seen) } + seen
            }
            sections.append(Self.section(of: row, named: name, findings))
        }
        return DoctorReport(sections)
    }

    static func section(of row: NodeRow?, named name: String, _ findings: [Finding]) -> DoctorReport.Section {
        let role: String? = row.map { $0.role == .controller ? "server" : "client" }
        return DoctorReport.Section(config: "asked from here", role: role, name: row?.name ?? name, checks: findings)
    }

    /// - Parameter unasked: the status of a refusal.
    static func findings(in answer: InquiryAnswer, of machine: String, unasked: Finding.Status) -> [Finding] {
        guard let checks = answer.checks else {
            let message = "\(machine) gives no diagnosis: \(answer.refusal ?? "its answer is empty")"
            return [Finding(.daemon, unasked, message, remedy: "run gotunnelctl doctor on \(machine)")]
        }
        // A later version may have checks that this one does not know.
        return checks.map { check in
            var finding = Finding(
                Finding.Check(rawValue: check.check) ?? .daemon, Finding.Status(rawValue: check.status) ?? .warning,
                about: check.subject, check.message, remedy: check.remedy)
            finding.cause = check.cause.map { PrintableText.clean($0, limit: 1_000) }
            return finding
        }
    }

    private static func offlineWorker(_ row: NodeRow, _ admin: AdminClient) async throws -> WorkerRow? {
        guard row.role == .worker else { return nil }
        let rows: [WorkerRow] = try AdminClient.decode(
            try await admin.list("workers", ListQuery(filter: row.name)).body)
        return rows.first { $0.name == row.name && $0.state == .offline }
    }

    static func findings(ofOffline worker: WorkerRow, now: Timestamp) -> [Finding] {
        if let refusal = worker.version.flatMap({ Version.refusal(of: worker.name, running: $0) }) {
            return [Finding(.daemon, .fault, refusal)]
        }
        guard let lastSeen = worker.lastSeen else {
            return [Finding(.daemon, .fault, "has never been linked", remedy: "run gotunnelctl doctor on \(worker.name)")]
        }
        let age: String = HumanText.duration(Double(max(0, now.milliseconds - lastSeen.milliseconds)) / 1_000)
        let (ending, remedy): (String, String) =
            switch worker.linkEnd {
            case .silent?: ("Its link went silent", "look at its power, its line and the firewalls on the way")
            case .closed?: ("Its link was closed", "see whether its client or its controllers were stopped, or it was shut down")
            case nil: ("This server has not seen how its link ended", "ask another controller, or run gotunnelctl doctor there")
            }
        let whence: String = [worker.addr.map { " from \($0)" }, worker.version.map { ", with version \($0)" }].compactMap(\.self)
            .joined()
        let reported: [Finding] = (worker.lastFindings ?? []).map {
            Finding(.workers, .warning, about: $0.subject, "when last online, it reported: \($0.message)")
        }
        let nothing: [Finding] =
            worker.linkEnd == nil ? [] : [Finding(.workers, .ok, "when last online, it reported nothing wrong")]
        return (reported.isEmpty ? nothing : reported) + [
            Finding(.daemon, .fault, "is offline, and was last seen \(age) ago\(whence). \(ending)", remedy: remedy)
        ]
    }
}

extension Finding {
    /// Whether a machine's own finding only repeats what a controller has found out about it.
    func repeats(_ seen: [Finding]) -> Bool {
        if let cause, seen.contains(where: { $0.cause == cause }) { return true }
        // A worker cannot always tell whether it is a Node yet, and so whether its kubelet should run.
        let lacksKubelet: Bool = seen.contains { $0.status == .fault && $0.lead?.remedyIfNothingListens != nil }
        return lacksKubelet && self.check == .kubelet && self.status != .ok && self.subject.flatMap { HostPort($0) } != nil
    }
}
