import Testing

@testable import Scenarios

struct DetectionCheckerTests {
    private func timings(_ samples: [(took: Double?, control: Double)], allowedMisses: Int = 0) -> Timings {
        Timings("t", samples.map { .init(took: $0.took, control: $0.control) }, limit: 500, allowedMisses: allowedMisses)
    }

    @Test func aSampleMayTakeTheLimitPlusItsControl() {
        #expect(self.timings([(510, 10), (400, 900)]).verdict == .passed)
        #expect(self.timings([(511, 10), (100, 50)]).verdict == .failed)
        #expect(self.timings([(nil, 1)], allowedMisses: 1).verdict == .passed)
        #expect(self.timings([(nil, 1), (600, 1)], allowedMisses: 1).verdict == .failed)
    }

    @Test func aMissOnABusyMachineIsInconclusiveAndHidesNoOtherMiss() {
        #expect(self.timings([(100, 1), (700, 101)]).verdict == .inconclusive)
        #expect(self.timings([(700, 1), (700, 101)]).verdict == .failed)
        #expect(self.timings([]).verdict == .inconclusive)
    }

    @Test func failoverEndsWithTheFirstClaimOfAnotherServerAfterTheFault() {
        var run = StreamRun("kill", .failover(.milliseconds(500)))
        run.history.faults.append(FaultRecord(number: 1, action: "kill", victims: ["controller-2"], began: 120, there: 120))
        run.history.claims = [(109, 2), (110.1, 1), (120.7, 3)].map {
            LeaderClaim(t: $0.0, server: "controller-\($0.1)", term: 1)
        }
        #expect(run.outcome == .broken)
        run.history.claims.append(LeaderClaim(t: 110.2, server: "controller-2", term: 2))
        #expect(run.outcome == .held)
        let values = DetectionChecker.failover(within: .zero, run.result.analysis).values
        #expect(values?.map { $0?.rounded() } == [201, 701])
    }

    @Test func everyPeerMustDetectADeathInTime() {
        var run = StreamRun("kill", .deathDetected(.milliseconds(300)), .noDeaths)
        run.history.deathReports = [DeathReport(t: 110.1, server: "controller-2", peer: "controller-1")]
        #expect(run.outcome == .broken)
        run.history.deathReports.append(DeathReport(t: 110.4, server: "controller-3", peer: "controller-1"))
        #expect(run.outcome == .broken)
        run.history.deathReports[1].t = 110.2
        #expect(run.result.verdicts.prefix(2).map(\.outcome) == [.held, .broken])
        run.control(at: 110, took: 0.5)
        run.history.deathReports[1].t = 110.6
        #expect(run.outcome == .inconclusive)
    }
}
