import Testing
import Workloads

@testable import Scenarios

struct StreamEndCheckerTests {
    private func run(_ kind: StreamFate.Kind, action: String = "kill") -> StreamRun {
        var run = StreamRun(action, .affectedStreams(StreamFate(kind: kind, time: .seconds(1))))
        run.streams(on: 2, .open)
        return run
    }

    private static let ends: [(StreamFate.Kind, StreamResult.End, Double?, Bool)] = [
        (.survive, .open, nil, true), (.survive, .reset, 110.5, false),
        (.resetWithin, .reset, 110.99, true), (.resetWithin, .reset, 111.01, false), (.resetWithin, .reset, 109.9, false),
        (.resetWithin, .open, nil, false), (.resetWithin, .eof, 110.5, false),
        (.endWithin, .eof, 110.5, true), (.endWithin, .eof, 112, false), (.endWithin, .open, nil, false),
        (.surviveOrResetWithin, .open, nil, true), (.surviveOrResetWithin, .reset, 110.5, true),
        (.surviveOrResetWithin, .reset, 112, false), (.surviveOrResetWithin, .corrupt, 110.5, false),
        (.surviveOrResetWithin, .timeout, 110.5, false),
        (.finishOrResetAfter, .finished, 110.5, true), (.finishOrResetAfter, .reset, 111.1, true),
        (.finishOrResetAfter, .reset, 110.5, false),
    ]

    @Test func anAffectedStreamMustEndAsExpected() {
        for (kind, end, time, holds) in Self.ends {
            var run = self.run(kind)
            run.streams(on: 1, end, at: time)
            #expect(run.outcome == (holds ? .held : .broken), "\(kind): \(end) at \(time ?? 0)")
        }
    }

    @Test(arguments: [("controller-1", false), ("worker-1", false), ("apiserver-1", true)])
    func anOrderlyEndAfterAKillIsHarm(victim: String, holds: Bool) {
        var run = StreamRun("kill", .noHarm)
        run.history.faults[0].victims = [victim]
        run.streams(on: 1, .reset, at: 110.5)
        #expect(run.outcome == .held)
        run.streams(on: 1, .eof, at: 110.5)
        #expect(run.outcome == (holds ? .held : .broken))
    }

    @Test func anOrderlyEndAtABackendIsHarm() {
        var (run, backends) = (StreamRun("kill", .noHarm), BackendStats())
        backends.eof = 1
        run.history.backends = backends
        #expect(run.failures.contains("a backend got a FIN"))
    }

    @Test func aStreamOnAnotherServerMustSurvive() {
        var run = self.run(.resetWithin)
        run.streams(on: 1, .reset, at: 110.5)
        run.streams(on: 3, .reset, at: 110.5)
        #expect(run.failures.contains("a stream on controller-3 ended (reset)"))
    }

    @Test func aFaultOfAnApiserverAffectsTheStreamsOfItsServer() {
        var run = self.run(.endWithin)
        run.history.faults[0].victims = ["apiserver-1"]
        run.streams(on: 1, .eof, at: 110.5)
        #expect(run.outcome == .held)
    }

    @Test func corruptionThatOnlyABackendSawCounts() {
        var (run, backends) = (self.run(.survive), BackendStats())
        run.streams(on: 1, .open)
        backends.corrupt = 1
        run.history.backends = backends
        #expect(run.failures.contains("corrupt data to a backend"))
    }

    @Test func aRunThatCouldNotHaveFailedIsInconclusive() {
        var run = self.run(.resetWithin)
        #expect(run.outcome == .inconclusive)
        run.history.streams = []
        run.streams(on: 1, .reset, at: 110.5)
        #expect(run.outcome == .inconclusive)
    }

    @Test func overloadExcusesALateResetAndNothingElse() {
        var run = self.run(.resetWithin)
        run.control(at: 110, took: 0.5)
        run.streams(on: 1, .reset, at: 111.5)
        #expect(run.outcome == .inconclusive)
        run.streams(on: 1, .eof, at: 110.5)
        #expect(run.outcome == .broken)
    }

    @Test(arguments: [(109.99, Verdict.Outcome.held), (110.005, .held), (109.9, .broken), (110.02, .broken)])
    func onlyARequestInFlightAtTheFaultMayFail(start: Double, outcome: Verdict.Outcome) {
        var run = StreamRun("kill", .failed(.new, .inFlight))
        run.request(at: 110, took: 0.005)
        run.request(at: start, took: 0.02, failure: "reset")
        #expect(run.outcome == outcome)
    }

    /// The median is 4 ms and the slowest control 2 ms.
    @Test(arguments: [(0.055, Verdict.Outcome.held), (0.057, .broken)])
    func theSlowestRequestIsComparedWithTheMedian(took: Double, outcome: Verdict.Outcome) {
        var run = StreamRun("kill", .slowestOverMedian(.milliseconds(50)))
        run.request(at: 111, took: took)
        #expect(run.outcome == outcome)
    }

    @Test(arguments: [(1_000, 49, 1_049, true), (1_000, 50, 1_000, false), (1_000, 0, 1_051, false), (99, 0, 99, false)])
    func dialHedgesAreLimitedAtBothEnds(opens: Int, hedges: Int, accepted: Int, holds: Bool) {
        var run = StreamRun("kill", .dialHedges(0.05))
        run.history.hedges = HedgeRecord(opens: opens, dialHedges: hedges, accepted: accepted)
        #expect(run.outcome == (holds ? .held : .broken))
    }
}
