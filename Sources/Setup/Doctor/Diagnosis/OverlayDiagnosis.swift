import AdminModel
import Support

/// Says what an `OverlayTrial` means for `doctor --nodes`, and for the machine that is being set up. Pure.
struct OverlayDiagnosis {
    private struct Failure {
        let ends: [OverlayTrial.Failure.End]
        let verdict: TraceVerdict

        var symptom: String { "an overlay's packets do not pass between \(self.ends[0].name) and \(self.ends[1].name)" }
        var remedy: String { self.verdict.remedy ?? "let such packets pass" }
        var text: String { "\(self.symptom). \(self.verdict.text); \(self.remedy)" }
    }

    private let trial: OverlayTrial
    private let failures: [Failure]

    init(_ trial: OverlayTrial) {
        self.trial = trial
        self.failures = trial.failures.compactMap { failure in
            let ends: [OverlayTrial.Failure.End] = [failure.first, failure.second]
            let evidence = TraceVerdict.Evidence(
                reports: ends.map { ($0.name, $0.trace) }, sender: failure.first.name, receiver: failure.second.name,
                outcome: Probe.Outcome(.failed))
            return TraceVerdict(evidence).map { Failure(ends: ends, verdict: $0) }
        }
    }

    var culprits: [TraceVerdict.Culprit] { self.failures.compactMap(\.verdict.culprit) }

    /// A packet that no machine was seen to stop may just have been lost.
    /// - Parameter known: the culprits that other findings name.
    func findings(besides known: [TraceVerdict.Culprit]) -> [Finding] {
        var named = Set<TraceVerdict.Culprit>(known)
        var findings: [Finding] = self.failures.compactMap { failure in
            let culprit: TraceVerdict.Culprit? = failure.verdict.culprit
            if let culprit, !named.insert(culprit).inserted { return nil }
            var finding = Finding(
                .nodes, culprit == nil ? .warning : .fault, about: culprit?.machine,
                "\(failure.symptom). \(failure.verdict.text)",
                remedy: failure.remedy)
            finding.cause = culprit?.cause
            return finding
        }
        if let text = self.trial.cutOffNodes { findings.append(Finding(.nodes, .fault, text)) }
        if self.failures.isEmpty, self.trial.passed > 0 {
            findings.append(
                Finding(.nodes, .ok, about: "overlay", "passes between \(counted(self.trial.passed, "pair")) of Nodes"))
        }
        return findings + (self.omissions.map { [Finding(.nodes, .skipped, about: "overlay", $0)] } ?? [])
    }

    /// Another worker's fault does not keep this machine from being ready.
    func result(for name: String, isWorker: Bool) -> SetupTrial.Result {
        let own: [Failure] = self.failures.filter { $0.ends.contains { $0.name == name } }
        let fatal: [Failure] = own.filter { failure in
            failure.verdict.culprit?.machine == name || failure.ends.contains { $0.name != name && $0.role != .worker }
        }
        if let failure = fatal.first(where: { $0.verdict.culprit?.isForeignRule ?? false }) { return .stopped(failure.text) }
        if let failure = fatal.first { return .failed(failure.text) }
        if isWorker, let text = self.trial.cutOffNodes { return .stopped(text) }
        if let failure = own.first { return .doubtful(failure.text) }
        if isWorker, let omissions { return .skipped(omissions) }
        return self.trial.passed > 0 ? .passed : .needless("there is no Node at the tunnel's other end")
    }

    private var omissions: String? {
        let parts: [String] = self.trial.omissions.map { omission in
            let rest: Int = omission.count - omission.names.count
            return "\(omission.names.joined(separator: ", "))\(rest > 0 ? " and \(rest) more" : ""), because \(omission.reason)"
        }
        return parts.isEmpty ? nil : "\(self.trial.passed) passed; left out were \(parts.joined(separator: "; "))"
    }
}
