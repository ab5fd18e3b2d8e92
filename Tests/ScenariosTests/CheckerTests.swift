import Testing
import Workloads

@testable import Scenarios

/// Every expectation holds in a healthy run and is broken by its violation: a checker that never fires proves nothing.
@Suite("Checkers detect violations") struct CheckerTests {
    /// An expectation and a change to the history that violates it.
    struct Violation: Sendable, CustomTestStringConvertible {
        let expectation: Expectation
        let how: String
        let apply: @Sendable (inout SyntheticRun) -> Void

        var testDescription: String { "\(self.expectation.line): \(self.how)" }
    }

    static let violations: [Violation] = [
        Violation(expectation: .failed(.new, .atMost(0)), how: "a request fails") { $0.request(at: 120, fails: true) },
        Violation(expectation: .failed(.new, .perFault(1)), how: "two fail") {
            $0.request(at: 120, fails: true)
            $0.request(at: 121, fails: true)
        },
        Violation(expectation: .failed(.get, .share(0.001)), how: "one in a hundred fails") { run in
            for number in 0..<8 { run.request(.get, at: 120 + Double(number) / 10, fails: true) }
        },
        Violation(expectation: .slowest(.new, .milliseconds(300)), how: "one takes longer") { $0.request(at: 120, took: 0.31) },
        Violation(expectation: .slowest(.new, .milliseconds(300)), how: "one in flight during a fault is slow, and none may fail")
        {
            $0.request(at: 109.9, took: 0.5)
        },
        Violation(expectation: .p99(.get, .milliseconds(50)), how: "a few take longer") { run in
            for number in 0..<12 { run.request(.get, at: 120 + Double(number) / 10, took: 0.06) }
        },
        Violation(expectation: .longestSilence(.seconds(1)), how: "a client gets no response") { run in
            run.history.observations.removeAll { $0.who == "worker-2" && $0.t > 115 && $0.t < 116.5 }
        },
        Violation(expectation: .latestEvent(.seconds(2)), how: "an event is late") { run in
            run.add(Observation(t: 120, who: "worker-1", kind: .watch, http: "2", what: .flow, took: 2.1, count: 1))
        },
        Violation(expectation: .latestEvent(.seconds(2)), how: "a bidirectional stream hangs") { run in
            run.add(Observation(t: 120, who: "worker-1", kind: .exec, http: "1.1", what: .flow, took: 2.1, count: 1))
        },
        Violation(expectation: .latestEvent(.seconds(2)), how: "a watch is silent at the end") { run in
            run.history.observations.removeAll { $0.who == "worker-1" && $0.what == .flow && $0.t > 134 }
        },
        Violation(expectation: .latestEvent(.seconds(2)), how: "a client never gets one") { run in
            run.history.observations.removeAll { $0.who == "worker-2" && $0.what == .flow }
        },
        Violation(expectation: .broken(.atMost(0)), how: "a watch ends") { run in
            run.add(Observation(t: 120, who: "worker-1", kind: .watch, http: "2", what: .ended, took: 20, why: "reset"))
        },
        Violation(expectation: .recovered(.seconds(3)), how: "a request fails long after") { $0.request(at: 116, fails: true) },
        Violation(expectation: .recovered(.seconds(3)), how: "a request hangs long after, until the next fault and beyond") {
            run in
            run.history.faults.append(
                FaultRecord(number: 1, action: "stop", victims: ["controller-2"], began: 118, there: 118, ended: 119))
            run.request(at: 116, took: 10, fails: true)
        },
        Violation(expectation: .recovered(.seconds(3)), how: "a request is slow long after") {
            $0.request(.get, at: 116, took: 0.4)
        },
        Violation(expectation: .leaderless(.seconds(1)), how: "views have no leader") { run in
            run.history.views = run.history.views.map { $0.t > 120 && $0.t < 122 ? SyntheticRun.view($0.t, leader: nil) : $0 }
        },
        Violation(expectation: .leaderless(.seconds(1)), how: "the leader is stopped") { run in
            run.history.faults.append(
                FaultRecord(number: 1, action: "stop", victims: ["controller-3"], began: 120, there: 120, ended: 122))
        },
        Violation(expectation: .leaderless(.seconds(1)), how: "the leader is isolated") { run in
            run.history.faults.append(
                FaultRecord(
                    number: 1, action: "cut", victims: ["controller-3", "controller-1", "controller-2"],
                    others: ["controller-1", "controller-2"], began: 120, there: 120, ended: 122))
        },
        Violation(expectation: .leaderless(.seconds(1)), how: "the leader has exited") { run in
            run.history.lives[2].ended = 120
        },
        Violation(expectation: .noFalseDeath, how: "a healthy server is declared dead") { run in
            run.history.deathReports.append(DeathReport(t: 105, server: "controller-3", peer: "controller-2"))
        },
        Violation(expectation: .noFalseDeath, how: "an upgrading server is declared dead") { run in
            run.history.faults.append(
                FaultRecord(number: 1, action: "upgrade", victims: ["controller-2"], began: 119, there: 121, ended: 121))
            run.history.deathReports.append(DeathReport(t: 120, server: "controller-3", peer: "controller-2"))
        },
        Violation(expectation: .noFalseDeath, how: "a slow server is declared dead") { run in
            run.history.faults.append(
                FaultRecord(number: 1, action: "starve", victims: ["controller-2"], began: 119, there: 119, ended: 122))
            run.history.deathReports.append(DeathReport(t: 120, server: "controller-3", peer: "controller-2"))
        },
        Violation(expectation: .noFalseDeath, how: "a server is declared dead from its own side of a cut") { run in
            run.history.faults.append(
                FaultRecord(
                    number: 1, action: "cut", victims: ["controller-1", "controller-2", "controller-3"],
                    others: ["controller-2", "controller-3"], began: 119, there: 119, ended: 122))
            run.history.deathReports.append(DeathReport(t: 120, server: "controller-3", peer: "controller-2"))
        },
        Violation(expectation: .noFalseDeath, how: "a server is declared dead long after it returned") { run in
            run.history.deathReports.append(DeathReport(t: 118, server: "controller-3", peer: "controller-1"))
        },
        Violation(expectation: .portsKept, how: "a port changes") {
            $0.history.views.append(SyntheticRun.view(139, port: 20_002))
        },
        Violation(expectation: .portsKept, how: "two exposures share a port") { run in
            run.history.views[100].servers[0].ports["worker-2/kubelet"] = 20_001
        },
        Violation(expectation: .portsKept, how: "two servers give one port to different exposures") { run in
            run.history.views[100].servers[0].ports = ["worker-2/kubelet": 20_001]
        },
        Violation(expectation: .oneLeaderAtATime, how: "the old leader steps down after the new one has begun") { run in
            run.history.claims.append(LeaderClaim(t: 120, server: "controller-2", term: 3))
            run.history.leaderChanges.append(LeaderChange(t: 120.1, server: "controller-3", leader: "controller-2"))
        },
        Violation(expectation: .agreement(.seconds(10)), how: "convergence is late") { $0.history.agreement.after = 10.5 },
        Violation(expectation: .agreement(.seconds(10)), how: "it never converges") { run in
            run.history.agreement.after = nil
            run.history.agreement.differences = ["controller-2 does not answer"]
        },
        Violation(expectation: .restartedWithin(.seconds(5)), how: "the process never returns") {
            $0.history.lives.remove(at: 1)
        },
        Violation(expectation: .restartedWithin(.seconds(5)), how: "it takes longer") { $0.history.lives[1].started = 116 },
        Violation(expectation: .openFiles(20), how: "file descriptors leak") { $0.history.usage[2].openFiles = 61 },
        Violation(expectation: .memory(16 << 20), how: "memory grows") { $0.history.usage[2].memory = 70 << 20 },
        Violation(expectation: .noHarm, how: "a byte is corrupt") { run in
            run.add(Observation(t: 120, who: "worker-1", kind: .list, http: "2", what: .harm, why: "…", harm: .corrupt, count: 1))
        },
        Violation(expectation: .noHarm, how: "two apiservers accepted one request") { run in
            for who in ["apiserver-1", "apiserver-2"] {
                run.add(
                    Observation(t: 120, who: who, kind: .upload, http: "1.1", what: .accepted, id: "worker-1/upload/7", by: who))
            }
        },
        Violation(expectation: .noHarm, how: "an apiserver accepted one request before and after its restart") { run in
            for t in [120.0, 125] {
                run.add(
                    Observation(
                        t: t, who: "apiserver-1", kind: .upload, http: "1.1", what: .accepted, id: "worker-1/upload/7",
                        by: "apiserver-1"))
            }
        },
        Violation(expectation: .oneLeaderPerTerm, how: "two claims") { run in
            run.history.claims.append(LeaderClaim(t: 120, server: "controller-2", term: 2))
        },
        Violation(expectation: .oneLeaderPerTerm, how: "a claim and a view") { run in
            run.history.views.append(SyntheticRun.view(139, leader: "controller-1"))
        },
        Violation(expectation: .allAlive, how: "a process exits unexpectedly") { run in
            run.history.lives[2].ended = 120
            run.history.lives[2].end = "SIGSEGV"
        },
        Violation(expectation: .allAlive, how: "a process crashes on shutdown") { $0.history.lives[0].end = "SIGSEGV" },
        Violation(expectation: .allAlive, how: "a process fails on shutdown") { $0.history.lives[0].end = "exit 70" },
        Violation(expectation: .cleanLogs, how: "an error is logged") { run in
            run.history.logErrors.append(LogError(process: "controller-1", line: "Fatal error"))
        },
        Violation(expectation: .streamsGoOn, how: "a stream is open but stalled") { run in
            run.add(Observation(t: 121, who: "worker-1", kind: .exec, http: "1.1", what: .silent, took: 19, why: "open"))
        },
    ]

    @Test("holds in a healthy run, is broken by its violation", arguments: violations)
    func detects(_ violation: Violation) {
        var run = SyntheticRun(violation.expectation)
        #expect(run.first.outcome == .held, "\(run.first)")
        violation.apply(&run)
        #expect(run.first.outcome == .broken, "\(run.first)")
        #expect(run.first.expectation == violation.expectation.line)
    }

    @Test("an empty history is inconclusive", arguments: violations.map(\.expectation))
    func emptyHistory(_ expectation: Expectation) {
        var run = SyntheticRun(expectation)
        run.history = History(began: 100, healed: 130, ended: 140)
        #expect(run.first.outcome == .inconclusive, "\(run.first)")
    }
}
