import Support

/// Puts the verdicts of traces into the findings that they explain. A cause that stops several probes is named once. Sans-IO.
struct TracedFindings {
    private var findings: [Finding?]
    /// For each culprit: the finding that names it, that finding's symptom, and the others that it explains.
    private var named: [TraceVerdict.Culprit: (index: Int, symptom: String, others: [Finding])] = [:]

    init(_ findings: [Finding]) { self.findings = findings }

    /// The worst findings come first, in case not all are traced.
    var leads: [(index: Int, lead: Lead)] {
        Finding.Status.allCases.reversed().flatMap { status in
            self.findings.indices.compactMap { index in
                self.findings[index].flatMap { $0.status == status ? $0.lead : nil }.map { (index, $0) }
            }
        }
    }

    var culprits: [TraceVerdict.Culprit] { Array(self.named.keys) }

    mutating func explain(_ index: Int, by verdict: TraceVerdict) {
        guard let old = self.findings[index], let lead = old.lead, verdict.culprit != nil || lead.suspicion == nil else { return }
        if verdict.isNothingListening, let remedy = lead.remedyIfNothingListens {
            self.findings[index] = old.reworded(old.status, about: old.subject, old.message, remedy: remedy)
            return
        }
        let mayBePolicy: Bool = lead.mayMeetPolicy && verdict.looksLikePolicy
        let status: Finding.Status = mayBePolicy ? .warning : verdict.culprit == nil ? old.status : .fault
        if let culprit = verdict.culprit {
            if let first = self.named[culprit], [status, .fault].contains(self.findings[first.index]?.status) {
                self.named[culprit]?.others.append(old)
                self.findings[index] = nil
                return
            }
            self.named[culprit] = self.named[culprit] ?? (index, old.message, [])
        }
        var remedy: String? = verdict.remedy
        if verdict.culprit != nil {
            remedy = (mayBePolicy ? "unless a NetworkPolicy wants that, " : "") + (remedy ?? lead.remedy)
        }
        self.findings[index] = old.reworded(
            status, about: old.subject, "\(lead.suspicion ?? old.message). \(verdict.text)", remedy: remedy ?? old.remedy)
        self.findings[index]?.cause = verdict.culprit?.cause
    }

    /// Takes back what was only read from this machine's rules about the traffic that the verdict has explained.
    mutating func withdrawReading(on machine: String, for verdict: TraceVerdict, _ lead: Lead) {
        guard let traffic = FirewallReading.Traffic(stoppedOn: machine, by: verdict, lead) else { return }
        for index in self.findings.indices {
            if let reading = self.findings[index]?.reading { self.findings[index] = reading.without(traffic).finding }
        }
    }

    var result: [Finding] {
        var findings: [Finding?] = self.findings
        for (index, symptom, others) in self.named.values {
            guard let first = findings[index], !others.isEmpty else { continue }
            let alike: [Finding] = [first] + others.filter { $0.message == symptom }
            // The first one's symptom would be false of these. "Node w1" and "w1" are one machine.
            var seen = Set<String?>(alike.map(\.owner))
            let unlike: [String] = others.filter { seen.insert($0.owner).inserted }.map { $0.subject ?? $0.check.rawValue }
            let subjects: [String] = alike.compactMap(\.subject).withoutDuplicates()
            findings[index] = first.reworded(
                first.status, about: subjects.isEmpty ? nil : PrintableText.list(subjects, limit: 10),
                first.message
                    + (unlike.isEmpty ? "" : ". That also stops the probes of \(PrintableText.list(unlike, limit: 10))"),
                remedy: first.remedy)
        }
        return findings.compactMap(\.self)
    }
}

extension Tracer {
    /// One trace follows the other, because the counters of iptables-legacy cannot tell two probes apart.
    func explain(_ findings: [Finding], limit: Int) async -> TracedFindings {
        var traced = TracedFindings(findings)
        for (index, lead) in traced.leads.prefix(limit) {
            guard let verdict = await self.verdict(on: lead) else { continue }
            traced.explain(index, by: verdict)
            traced.withdrawReading(on: self.name, for: verdict, lead)
        }
        return traced
    }
}
