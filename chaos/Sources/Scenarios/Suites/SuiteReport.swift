import Support
import TestKit

/// What `continuity` and `cluster` report: the outcomes of their experiments.
package struct SuiteReport: ExperimentOutcome {
    /// RFC 3339, UTC.
    let date = Timestamp.now().description
    let version = Version.current
    let machine: String
    private(set) var outcomes: [any ExperimentOutcome] = []
    /// What this machine cannot run, and why.
    package private(set) var skipped: [String: String] = [:]
    /// What ended with an error.
    private(set) var failed: [String: String] = [:]

    package init(machine: String) { self.machine = machine }

    /// Runs an experiment in a subdirectory of its own and records the result. Throws only if it is cancelled.
    package mutating func run(_ experiment: Experiment, in suite: ExperimentContext, isRoot: Bool) async throws {
        let context = suite.child(experiment.name)
        if let part = experiment.rootOnlyPart, !isRoot {
            self.skipped[part] = "needs root, for network namespaces"
            if experiment.needsRoot { return }
        }
        do {
            let outcome = try await experiment.run(context)
            self.outcomes.append(outcome)
            context.log(outcome.result)
        } catch {
            try Task.checkCancellation()
            if let error = error as? TestError, error.isUnsupported {
                self.skipped[experiment.name] = error.description
            } else {
                self.failed[experiment.name] = "\(error)"
            }
            context.log("\(error)")
        }
    }

    package var failures: [String] { self.outcomes.flatMap(\.failures) + self.failed.values }
    package var isInconclusive: Bool { self.outcomes.contains { $0.isInconclusive } }

    package var lines: [String] {
        var lines = ["\(self.date), \(self.machine)", "gotunnel \(self.version)", ""]
        lines += self.outcomes.first?.heading ?? []
        for outcome in self.outcomes {
            lines += outcome.lines + outcome.failures.prefix(5).map { "    BROKEN: \($0)" }
            if outcome.failures.count > 5 { lines.append("    and \(outcome.failures.count - 5) more") }
        }
        lines += self.failed.sorted { $0.key < $1.key }.map { "\($0.key): BROKEN: \($0.value)" }
        return lines + self.skipped.sorted { $0.key < $1.key }.map { "\($0.key): skipped: \($0.value)" }
    }

    private enum CodingKeys: CodingKey { case date, machine, version, outcomes, fleet, skipped, failed }

    package func encode(to encoder: any Encoder) throws {
        var container = encoder.container(keyedBy: CodingKeys.self)
        try container.encode(self.date, forKey: .date)
        try container.encode(self.machine, forKey: .machine)
        try container.encode(self.version, forKey: .version)
        try container.encode(self.skipped, forKey: .skipped)
        try container.encode(self.failed, forKey: .failed)
        var list = container.nestedUnkeyedContainer(forKey: .outcomes)
        for outcome in self.outcomes {
            if outcome is FleetOutcome { try container.encode(outcome, forKey: .fleet) } else { try list.encode(outcome) }
        }
    }
}
