import Settings
import Support

/// Renders `summary.md`.
package enum SummaryText {
    /// Where and how a run was made.
    package struct Facts: Sendable {
        package var date: String
        package var seed: UInt64
        package var duration: Duration
        /// The command that repeats the run.
        package var command: String
        package var machine: String
        package var version: String

        package init(date: String, seed: UInt64, duration: Duration, command: String, machine: String, version: String) {
            self.date = date
            self.seed = seed
            self.duration = duration
            self.command = command
            self.machine = machine
            self.version = version
        }
    }

    private static let mostEffects = 60
    private static let mostSkipped = 20

    package static func text(
        _ summary: RunSummary, scenario: Scenario, verdicts: [Verdict], history: History, facts: Facts
    ) -> String {
        let topology = scenario.topology
        var lines = ["# \(scenario.title)", "", self.conclusion(verdicts), ""]
        lines += [
            "- \(facts.date), \(DurationText.format(facts.duration)) of faults, seed \(facts.seed)",
            "- \(topology.servers) servers, \(topology.clients) clients\(topology.fleet > 0 ? ", a fleet of \(topology.fleet)" : ""), "
                + "\(topology.network == .namespaces ? "each in its own network namespace" : "on one host")\(topology.isSupervised ? ", under systemd" : "")",
            "- \(facts.machine); \(facts.version)", "- repeat: `\(facts.command)`", "", "![timeline](timeline.svg)", "",
        ]
        lines +=
            self.expectations(verdicts) + self.requests(summary) + self.streams(summary) + self.effects(summary)
            + self.skipped(history)
        lines += [
            "## Files", "",
            "`results.json` holds the full history (times are seconds of CLOCK_MONOTONIC), `*.log` the log of each process, and",
            "`*.jsonl` the observations of the workloads and apiservers.", "",
        ]
        return lines.joined(separator: "\n")
    }

    private static func conclusion(_ verdicts: [Verdict]) -> String {
        let broken = verdicts.filter { $0.outcome == .broken }
        let inconclusive = verdicts.filter { $0.outcome == .inconclusive }
        if !broken.isEmpty { return "**Broken: \(broken.map(\.expectation).joined(separator: "; ")).**" }
        if !inconclusive.isEmpty {
            return "**Inconclusive: \(inconclusive.map(\.expectation).joined(separator: "; ")).** The rest held."
        }
        return "**All expectations held.**"
    }

    private static func expectations(_ verdicts: [Verdict]) -> [String] {
        var lines = ["## Expectations", "", "| expectation | outcome | measured |", "|---|---|---|"]
        for verdict in verdicts {
            let outcome = verdict.outcome == .broken ? "**broken**" : "\(verdict.outcome)"
            lines.append("| `\(verdict.expectation)` | \(outcome) | \(self.cell(verdict.measured)) |")
        }
        lines.append("")
        for verdict in verdicts where !verdict.details.isEmpty && verdict.outcome != .held {
            lines += ["`\(verdict.expectation)`:", ""] + verdict.details.map { "- \($0)" } + [""]
        }
        return lines
    }

    private static func requests(_ summary: RunSummary) -> [String] {
        var lines = [
            "## Requests", "", "| kind | done | failed | p50 | p99 | slowest | control p99 | control slowest |",
            "|---|---:|---:|---:|---:|---:|---:|---:|",
        ]
        for row in summary.requests {
            let times = [row.p50, row.p99, row.slowest, row.controlP99, row.controlSlowest].map(self.time)
            lines.append("| \(row.kind.rawValue) | \(row.done) | \(row.failed) | \(times.joined(separator: " | ")) |")
        }
        lines += ["", "The control is the same traffic bypassing the tunnel.", ""]
        if let answered = summary.answered, let clean = summary.cleanSeconds, let silence = summary.longestSilence {
            lines.append(
                "Of the short requests (`new`, `get`) \(self.percent(answered)) succeeded; in \(self.percent(clean)) of the "
                    + "seconds none failed. The longest time in which a client got no response: \(readable(silence)).")
        } else {
            lines.append("There were no short requests.")
        }
        return lines + ["Leader changes: \(summary.leaders).", ""]
    }

    /// Rounded down, so that 100 % always means all.
    private static func percent(_ share: Double) -> String { "\((share * 100_000).rounded(.down) / 1_000) %" }

    private static func streams(_ summary: RunSummary) -> [String] {
        var lines = ["## Long streams", "", "| kind | opened | reset | messages | worst delay |", "|---|---:|---:|---:|---:|"]
        for row in summary.streams {
            lines.append("| \(row.kind.rawValue) | \(row.opened) | \(row.broken) | \(row.pieces) | \(self.time(row.latest)) |")
        }
        return lines + [""]
    }

    private static func effects(_ summary: RunSummary) -> [String] {
        guard !summary.effects.isEmpty else { return [] }
        var lines = [
            "## Faults", "",
            "| at | fault | lasted | failed requests | streams reset | slowest | recovered after |",
            "|---:|---|---:|---:|---:|---:|---:|",
        ]
        for effect in summary.effects.prefix(self.mostEffects) {
            lines.append(
                "| \(self.time(effect.at)) | \(effect.action) \(effect.victims.joined(separator: ", ")) | \(self.time(effect.lasted)) | "
                    + "\(effect.failed) | \(effect.broken) | \(self.time(effect.slowest)) | \(self.time(effect.normalAfter)) |")
        }
        func row(_ label: String, _ failed: Int, _ broken: Int) { lines.append("| | \(label) | | \(failed) | \(broken) | | |") }
        func sum(_ numbers: [Int]) -> Int { numbers.reduce(0, +) }
        let rest = summary.effects.dropFirst(self.mostEffects)
        if !rest.isEmpty { row("\(rest.count) more faults", sum(rest.map(\.failed)), sum(rest.map(\.broken))) }
        let (failed, broken) = (sum(summary.requests.map(\.failed)), sum(summary.streams.map(\.broken)))
        row("outside any fault", failed - sum(summary.effects.map(\.failed)), broken - sum(summary.effects.map(\.broken)))
        row("**total**", failed, broken)
        return lines + [
            "", "A failure counts once, for the most recent fault that was active or had ended less than 5 s before.",
            "A dash in the last column means that another fault was active when this one ended.", "",
        ]
    }

    private static func skipped(_ history: History) -> [String] {
        guard !history.skipped.isEmpty else { return [] }
        var lines = ["## Skipped faults", ""]
        lines += history.skipped.prefix(self.mostSkipped).map { "- \(PrintableText.clean($0))" }
        if history.skipped.count > self.mostSkipped { lines.append("- … the rest is in results.json") }
        return lines + [""]
    }

    private static func time(_ seconds: Double?) -> String { seconds.map(readable) ?? "–" }
    private static func cell(_ text: String) -> String { text.replacing("|", with: "/") }
}
