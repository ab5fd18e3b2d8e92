import Foundation
import TestKit
import Testing
import Workloads

@testable import Scenarios

@Suite("The history of a run") struct HistoryTests {
    @Test("results.json keeps its keys, whatever the properties are called")
    func keys() throws {
        var run = SyntheticRun(.failed(.new, .atMost(0)))
        run.history.logErrors = [LogError(process: "controller-1", line: "Fatal error")]
        run.history.dropped = 1
        let outcome = ChaosOutcome(
            scenario: run.scenario, duration: .seconds(30), seed: 7, verdicts: Checker.check(run.scenario, run.history),
            history: run.history)
        let folder = FileManager.default.temporaryDirectory.appending(path: "report-\(UUID().uuidString)")
        try ReportFolder.prepare(folder.path)
        defer { try? FileManager.default.removeItem(at: folder) }
        try ChaosReport(outcome, command: "c", machine: "m", version: "v").write(to: folder.path)
        let json = try JSONSerialization.jsonObject(with: Data(contentsOf: folder.appending(path: "results.json")))
        let results = try #require(json as? [String: Any])
        func has(_ object: Any?, _ keys: String) -> Bool {
            let fields = (object as? [[String: Any]])?.first ?? object as? [String: Any] ?? [:]
            return Set(fields.keys).isSuperset(of: keys.split(separator: " ").map(String.init))
        }
        let history = try #require(results["evidence"] as? [String: Any])
        #expect(has(results, "scenario seed durationSeconds date command machine verdicts evidence"))
        #expect(has(results["verdicts"], "expectation outcome measured details"))
        #expect((results["verdicts"] as? [[String: Any]])?.map { $0["outcome"] as? String } == ["held", "void"])
        #expect(has(history, "began healed ended faults skipped observations control dropped views claims lives usage"))
        #expect(has(history["logErrors"], "process line") && has(history["agreement"], "after differences"))
        #expect(has(history["faults"], "number action victims others began there ended"))
        #expect(has(history["observations"], "t who kind http what took") && has(history["deathReports"], "t server peer"))
        #expect(
            has(history["lives"], "name pid started ended end wasExpected")
                && has(history["usage"], "t name memory openFiles cpu"))
    }

    @Test func logsYieldClaimsDeathsAndErrors() {
        let lines = [
            #"{"time":"1970-01-01T00:00:10.000Z","level":"info","message":"leadership changed","event":"leader-changed","role":"leader","term":"4","leader":"a"}"#,
            #"{"time":"1970-01-01T00:00:11.000Z","level":"warning","message":"peer is dead","event":"peer-dead","peer":"b"}"#,
            #"{"time":"1970-01-01T00:00:12.000Z","level":"error","message":"failed"}"#, "Fatal error",
            "Failed to set thread priority",
        ]
        var history = History(began: 0, healed: 0, ended: 0)
        history.addLog(lines.joined(separator: "\n"), of: "a", clockOffset: 100)
        #expect(history.claims == [LeaderClaim(t: 110, server: "a", term: 4)])
        #expect(history.deathReports == [DeathReport(t: 111, server: "a", peer: "b")])
        #expect(history.logErrors.map(\.line) == Array(lines[2...3]))
    }
}
