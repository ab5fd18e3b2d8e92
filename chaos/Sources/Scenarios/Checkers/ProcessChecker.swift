import Support
import TestKit
import Workloads

/// Checks the lifetimes, resource usage and logs of the processes.
enum ProcessChecker {
    static func restartedWithin(_ expectation: Expectation, _ limit: Duration, _ run: RunAnalysis) -> Verdict {
        let faults = run.history.faults.filter { ["kill", "hang", "kill_and_lose_disk"].contains($0.action) }
        guard !faults.isEmpty else { return .inconclusive(expectation, "no process was killed") }
        var (longest, details) = (0.0, [String]())
        for fault in faults {
            for victim in fault.victims {
                let next = run.history.lives.filter { $0.name == victim && $0.started > fault.there }.map(\.started).min()
                let took = next.map { $0 - fault.there }
                longest = max(longest, took ?? 0)
                if took.map({ $0 > limit.inSeconds }) ?? true {
                    let text = took.map { "back after \(readable($0))" } ?? "never came back"
                    details.append("\(run.clock(fault.there)) \(fault.action) \(victim): \(text)")
                }
            }
        }
        return .of(expectation, holds: details.isEmpty, "back after \(readable(longest)) at most", details)
    }

    /// The baseline of a process is its maximum over this many seconds at the start.
    private static let beginning = 5.0

    static func grown(
        _ expectation: Expectation, _ more: Int, _ run: RunAnalysis, _ text: (Int) -> String, _ value: (ProcessSample) -> Int
    ) -> Verdict {
        let samples = Dictionary(grouping: run.history.usage, by: \.name)
        var (worst, details, checked) = (0, [String](), 0)
        for (name, all) in samples.sorted(by: { $0.key < $1.key }) {
            let first = all.filter { $0.t <= run.history.began + Self.beginning }.map(value).max()
            guard let first, let last = all.max(by: { $0.t < $1.t }).map(value) else { continue }
            checked += 1
            worst = max(worst, last - first)
            if last - first > more { details.append("\(name): \(text(first)) at the beginning, \(text(last)) at the end") }
        }
        guard checked > 0 else { return .inconclusive(expectation, "no process was sampled") }
        return .of(expectation, holds: details.isEmpty, "\(text(worst)) more at most", details)
    }

    static func allAlive(_ expectation: Expectation, _ run: RunAnalysis) -> Verdict {
        guard !run.history.lives.isEmpty else { return .inconclusive(expectation, "no process was recorded") }
        let dead = run.history.lives.filter { $0.ended != nil && (!$0.wasExpected || $0.hasCrashed) }
        return .of(
            expectation, holds: dead.isEmpty, "\(run.history.lives.count) processes, \(dead.count) exited unexpectedly",
            dead.map { "\(run.clock($0.ended ?? 0)) \($0.name) (pid \($0.pid)): \($0.end ?? "no reason")" })
    }

    static func cleanLogs(_ expectation: Expectation, _ run: RunAnalysis) -> Verdict {
        guard !run.history.lives.isEmpty else { return .inconclusive(expectation, "no process was recorded") }
        return .of(
            expectation, holds: run.history.logErrors.isEmpty, "\(run.history.logErrors.count) lines",
            run.history.logErrors.map { "\($0.process): \($0.line)" })
    }
}

extension ProcessRecord {
    /// Whether it died of a signal that the harness does not send, or exited with an error.
    var hasCrashed: Bool {
        guard let end else { return false }
        if end.hasPrefix("SIG") { return !["SIGKILL", "SIGTERM"].contains(end) }
        return end.hasPrefix("exit ") && end != "exit 0"
    }
}
