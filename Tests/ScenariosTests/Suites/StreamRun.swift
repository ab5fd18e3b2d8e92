import Testing
import Workloads

@testable import Scenarios

/// A history with one fault on controller-1 at t = 110, a request every 100 ms and no streams yet. Tests add what they check.
struct StreamRun {
    var scenario = Scenario(name: "test", title: "Test")
    var history = History(began: 100, healed: 130, ended: 140)

    init(_ action: String, _ expectations: Expectation...) {
        self.scenario.expectations = expectations
        self.history.faults = [
            FaultRecord(number: 0, action: action, victims: ["controller-1"], began: 110, there: 110.01, ended: 112)
        ]
        self.history.views = [
            ClusterView(
                t: 100,
                servers: (1...3).map {
                    .init(
                        name: "controller-\($0)", role: "follower", term: 1, leader: nil, alive: [], clients: 1, streams: 0,
                        ports: [:])
                }, clients: [])
        ]
        for tenth in 0..<400 {
            self.request(at: 100.05 + Double(tenth) / 10)
            self.control(at: 100.05 + Double(tenth) / 10, took: 0.002)
        }
    }

    mutating func request(at t: Double, took: Double = 0.004, failure: String? = nil) {
        self.history.observations.append(
            Observation(
                t: t, who: "worker-1", kind: .new, http: "1.1", what: failure == nil ? .done : .failed, took: took, why: failure))
    }

    mutating func control(at t: Double, took: Double) {
        self.history.control.append(Observation(t: t, who: "control", kind: .new, http: "1.1", what: .done, took: took))
    }

    mutating func streams(_ count: Int = 1, on server: Int, _ end: StreamResult.End, at ended: Double? = nil) {
        self.history.streams += (0..<count).map { _ in
            StreamRecord(server: "controller-\(server)", opened: 99, ended: ended, end: end)
        }
    }

    var result: ChaosOutcome {
        ChaosOutcome(
            scenario: self.scenario, duration: .seconds(30), seed: 1, verdicts: Checker.check(self.scenario, self.history),
            history: self.history)
    }

    /// The outcome of the first expectation.
    var outcome: Verdict.Outcome { self.result.verdicts[0].outcome }
    var failures: String { self.result.failures.joined(separator: "\n") }
}
