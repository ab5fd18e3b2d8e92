import Testing
import Workloads

@testable import Scenarios

extension StreamRun {
    /// An upgrade of controller-1 that hands over `finished` streams and resets `reset`.
    static func upgrade(capacity: Int? = nil, finished: Int = 10, reset: Int = 0) -> StreamRun {
        var (run, backends) = (StreamRun("upgrade", .handoff(capacity: capacity)), BackendStats())
        run.streams(finished, on: 1, .finished, at: 141)
        run.streams(reset, on: 1, .reset, at: 110.5)
        (backends.finished, backends.reset) = (finished, reset)
        run.history.backends = backends
        run.history.faults[0].handoff = HandoffRecord(
            oldPid: 7, newPid: 7, isNewProcess: true, carried: finished, lost: reset, pause: 0.02)
        return run
    }
}

struct HandoffCheckerTests {
    @Test func aCompleteHandoffPasses() { #expect(StreamRun.upgrade().outcome == .held) }

    @Test func everyKindOfLossIsNamed() {
        let cases: [(String, (inout History) -> Void)] = [
            ("was not replaced", { $0.faults[0].handoff?.isNewProcess = false }),
            ("without a handoff", { $0.faults[0].handoff?.carried = nil }),
            ("9 connections were handed over", { $0.faults[0].handoff?.carried = 9 }),
            ("1 connections were reset", { $0.faults[0].handoff?.lost = 1 }),
            ("7 before and 8 after", { $0.faults[0].handoff?.newPid = 8 }),
            ("7 before and 7 after", { $0.faults[0].action = "restart" }),
            ("no stream was open", { $0.faults[0].victims = ["controller-2"] }),
            ("skipped: upgrade", { $0.skipped = ["upgrade: no target"] }),
            ("there were no streams", { $0.streams = [] }),
            ("only 9 of 10", { $0.streams[0].end = .reset }),
            ("did not finish", { $0.streams[0].end = .open }),
            ("1 streams were truncated", { $0.streams[0].end = .eof }),
            ("received corrupt data", { $0.streams[0].end = .corrupt }),
            ("never opened", { $0.streams[0].end = .failed }),
            ("without a reset at a backend", { $0.backends?.eof = 1 }),
            ("were reset at a backend", { $0.backends?.reset = 1 }),
            ("but 9 at the backends", { $0.backends?.finished = 9 }),
        ]
        for (message, change) in cases {
            var run = StreamRun.upgrade()
            change(&run.history)
            #expect(run.failures.contains(message), "\(message)")
        }
    }

    @Test func onlyTheStreamsOfTheReplacedServerAreHandedOver() {
        var run = StreamRun.upgrade()
        run.streams(5, on: 2, .finished, at: 141)
        run.history.backends?.finished = 15
        #expect(run.outcome == .held)
        run.history.faults[0].victims = ["worker-1"]
        #expect(run.failures.contains("10 connections were handed over, 15 were open"))
    }

    @Test func aFullHandoffMayResetWhatItReports() {
        var run = StreamRun.upgrade(capacity: 200, finished: 190, reset: 110)
        #expect(run.outcome == .held)
        run.request(at: 110, failure: "connection reset")
        #expect(run.failures.contains("111 connections were reset, 110 were reported"))
        run.history.faults[0].handoff?.lost = 112
        #expect(run.outcome == .held)
        run.request(at: 110, failure: "connection refused")
        #expect(run.failures.contains("1 new connections were refused"))
        #expect(StreamRun.upgrade(capacity: 200, finished: 99, reset: 201).outcome == .broken)
        #expect(StreamRun.upgrade(capacity: 2_000, finished: 190, reset: 1).outcome == .broken)
    }
}
