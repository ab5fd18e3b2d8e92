import Testing
import Workloads

@testable import Scenarios

/// Where a checker must be lenient, and where it must not.
@Suite("Checker tolerances") struct CheckerToleranceTests {
    // MARK: The machine

    @Test("on an overloaded machine a slow response is inconclusive, a fast one holds")
    func aBusyMachineIsInconclusive() {
        var run = SyntheticRun(.slowest(.new, .milliseconds(300)))
        run.add(Observation(t: 120, who: "control", kind: .new, http: "1.1", what: .done, took: 0.2), true)
        #expect(run.first.outcome == .held)
        run.request(at: 120, took: 0.6)
        #expect(run.first.outcome == .inconclusive)
    }

    @Test("the control's latency extends a limit, up to a cap")
    func theControlIsAdded() {
        var run = SyntheticRun(.slowest(.new, .milliseconds(300)))
        run.add(Observation(t: 120, who: "control", kind: .new, http: "1.1", what: .done, took: 0.05), true)
        run.request(at: 120, took: 0.34)
        #expect(run.first.outcome == .held)
        run.request(at: 121, took: 0.36)
        #expect(run.first.outcome == .broken)
        // Otherwise one control of 10 s would let everything pass.
        run.add(Observation(t: 130, who: "control", kind: .new, http: "1.1", what: .failed, took: 10), true)
        #expect(run.first.outcome == .held)
        run.request(at: 122, took: 0.41)
        #expect(run.first.outcome == .inconclusive)
    }

    @Test("a failure counts on an overloaded machine, but not during a stall")
    func aStandstillIsInconclusiveFailures() {
        var run = SyntheticRun(.failed(.new, .atMost(0)))
        run.add(Observation(t: 120, who: "worker-1", kind: .new, http: "1.1", what: .failed, took: 2))
        run.add(Observation(t: 120, who: "control", kind: .new, http: "1.1", what: .done, took: 0.5), true)
        #expect(run.first.outcome == .broken)
        run.add(Observation(t: 121, who: "control", kind: .new, http: "1.1", what: .done, took: 1.5), true)
        #expect(run.first.outcome == .inconclusive)
    }

    @Test("a stall of the control's lists makes failed lists inconclusive")
    func theControlOfTheSameKindCountsToo() {
        var run = SyntheticRun(.failed(.list, .atMost(0)))
        run.add(Observation(t: 120, who: "worker-1", kind: .list, http: "1.1", what: .failed, took: 10))
        run.add(Observation(t: 120, who: "control", kind: .list, http: "1.1", what: .done, took: 0.5), true)
        #expect(run.first.outcome == .broken)
        run.add(Observation(t: 121, who: "control", kind: .list, http: "1.1", what: .done, took: 9), true)
        #expect(run.first.outcome == .inconclusive)
    }

    @Test("overload explains only a bounded delay")
    func aBusyMachineExcusesSoMuch() {
        var run = SyntheticRun(.slowest(.new, .milliseconds(300)))
        run.add(Observation(t: 120, who: "control", kind: .new, http: "1.1", what: .done, took: 0.2), true)
        run.request(at: 120, took: 2.3)
        #expect(run.first.outcome == .inconclusive)
        run.request(at: 121, took: 2.5)
        #expect(run.first.outcome == .broken)
    }

    @Test("a stall does not explain failures at other times")
    func aStandstillExcusesItsTime() {
        var run = SyntheticRun(.failed(.new, .atMost(0)))
        run.add(Observation(t: 105, who: "control", kind: .new, http: "1.1", what: .done, took: 1.5), true)
        run.request(at: 111, fails: true)
        #expect(run.first.outcome == .inconclusive)
        run.request(at: 112, fails: true)
        #expect(run.first.outcome == .broken)
    }

    @Test("a fault hits more requests on a slow machine")
    func aSlowMachineHasMoreUnderWay() {
        var run = SyntheticRun(.failed(.new, .perFault(1)))
        for number in 0..<5 { run.request(at: 109.8 + Double(number) / 100, took: 0.3, fails: true) }
        #expect(run.first.outcome == .broken)
        for number in 0..<6 {
            run.add(Observation(t: 109 + Double(number), who: "control", kind: .new, http: "1.1", what: .done, took: 0.4), true)
        }
        #expect(run.first.outcome == .inconclusive)
        for second in 0..<2 { run.request(at: 120 + Double(second), fails: true) }
        #expect(run.first.outcome == .broken)
    }

    // MARK: Requests

    @Test("a request in flight during a fault may be slow if it may also fail")
    func thoseUnderWayCountAsFailures() {
        var run = SyntheticRun(.slowest(.new, .milliseconds(300)), .failed(.new, .perFault(1)))
        run.request(at: 109.995, took: 7)
        #expect(run.first.outcome == .held)
        #expect(run.first.measured == "slowest 3 ms (control 3 ms); 1 slower one was in flight during an injection")
        run.request(at: 120, fails: true)
        #expect(run.first.outcome == .broken)
    }

    @Test("a failed request does not count as slow")
    func failuresAreNotSlow() {
        var run = SyntheticRun(.slowest(.new, .milliseconds(300)), .failed(.new, .atMost(1)))
        run.request(at: 120, took: 9, fails: true)
        #expect(Set(Checker.check(run.scenario, run.history).map(\.outcome)) == [.held])
    }

    @Test("a low request rate is not silence")
    func silenceNeedsQuestions() {
        var run = SyntheticRun(.longestSilence(.seconds(1)))
        (run.scenario.traffic.new, run.scenario.traffic.get) = (0.2, 0)
        run.history.observations.removeAll { $0.isRequest }
        for t in stride(from: 100.0, to: 140, by: 5) { run.request(at: t) }
        #expect(run.first.outcome == .held)
        run.history.observations.removeAll { $0.isRequest && $0.t == 120 }
        #expect(run.first.outcome == .broken)
    }

    @Test("errors during the next fault are not attributed to the previous one")
    func aFaultAnswersForItsOwn() {
        var run = SyntheticRun(.recovered(.seconds(3)))
        run.history.faults.append(
            FaultRecord(number: 1, action: "stop", victims: ["controller-2"], began: 116, there: 116, ended: 118))
        run.request(at: 115.9, took: 1.9)
        run.request(at: 117, took: 1)
        #expect(run.first.outcome == .held)
    }

    @Test("a request killed by the next fault counts only as slow until then")
    func whatTheNextFaultEndsIsNoFailure() {
        var run = SyntheticRun(.recovered(.seconds(3)))
        run.history.faults.append(
            FaultRecord(number: 1, action: "kill", victims: ["worker-2"], began: 116, there: 116, ended: 118))
        run.add(Observation(t: 105, who: "control", kind: .new, http: "1.1", what: .done, took: 0.2), true)
        run.add(Observation(t: 115.5, who: "worker-1", kind: .new, http: "1.1", what: .failed, took: 0.6, why: "reset"))
        #expect(run.first.outcome == .inconclusive)
    }

    @Test("recovery is measured only after faults that end alone")
    func overlappingFaultsTellNothing() {
        var run = SyntheticRun(.recovered(.seconds(3)))
        run.request(at: 120, took: 1)
        #expect(run.first.outcome == .broken)
        run.history.faults.append(
            FaultRecord(number: 1, action: "stop", victims: ["controller-2"], began: 111, there: 111, ended: 130))
        #expect(run.first.outcome == .held, "the second ends alone, and well")
        run.history.faults = []
        #expect(run.first.outcome == .inconclusive)
    }

    @Test("overload can explain a slow request long after a fault, but not a failed one")
    func aBusyMachineFailsNothing() {
        var run = SyntheticRun(.recovered(.seconds(3)))
        run.add(Observation(t: 105, who: "control", kind: .new, http: "1.1", what: .done, took: 0.2), true)
        run.request(at: 120, took: 0.6)
        #expect(run.first.outcome == .inconclusive)
        run.request(at: 121, fails: true)
        #expect(run.first.outcome == .broken)
    }

    // MARK: Streams

    @Test("streams that end with the run are not broken")
    func theEndIsNoBreak() {
        var run = SyntheticRun(.broken(.atMost(0)))
        run.add(Observation(t: 140.01, who: "controller-1", kind: .exec, http: "1.1", what: .ended, took: 40, why: "closed"))
        #expect(run.first.outcome == .held)
    }

    @Test("a stall is expected through a removed server, and inconclusive if the control stalls too")
    func silentByRight() {
        var run = SyntheticRun(.streamsGoOn)
        run.add(Observation(t: 120, who: "controller-1", kind: .exec, http: "1.1", what: .silent, took: 20))
        #expect(run.first.outcome == .broken)
        run.history.faults[0].action = "replace_voter"
        #expect(run.first.outcome == .held)
        run.add(Observation(t: 120, who: "control", kind: .exec, http: "1.1", what: .silent, took: 20), true)
        #expect(run.first.outcome == .inconclusive)
    }

    @Test("a replay that the server noticed counts once")
    func aKnownRepetitionCountsOnce() {
        var run = SyntheticRun(.noHarm)
        for what in [Observation.What.accepted, .harm, .accepted] {
            run.add(
                Observation(
                    t: 120, who: "apiserver-1", kind: .upload, http: "1.1", what: what, harm: what == .harm ? .repeated : nil,
                    count: 1, id: "worker-1/upload/7"))
        }
        #expect(run.first.measured == "0 lost, 1 repeated, 0 reordered, 0 corrupt; 0 of 10 long streams were reset")
    }

    @Test("an integrity error in the control is inconclusive")
    func harmInTheControlIsInconclusive() {
        var run = SyntheticRun(.noHarm)
        run.add(Observation(t: 120, who: "control", kind: .list, http: "2", what: .harm, harm: .corrupt, count: 1), true)
        #expect(run.first.outcome == .inconclusive)
    }

    // MARK: Servers

    @Test("a killed server may be declared dead, and declare others dead, for a while")
    func deathsOfTheKilledAreRight() {
        var run = SyntheticRun(.noFalseDeath)
        run.history.deathReports.append(DeathReport(t: 113, server: "controller-1", peer: "controller-2"))
        #expect(run.first.outcome == .held)
        run.history.deathReports.append(DeathReport(t: 125, server: "controller-2", peer: "controller-1"))
        #expect(run.first.outcome == .broken)
    }

    @Test("a false death on an overloaded machine is inconclusive")
    func aBusyMachineIsInconclusiveDeaths() {
        var run = SyntheticRun(.noFalseDeath)
        run.history.deathReports.append(DeathReport(t: 125, server: "controller-2", peer: "controller-1"))
        #expect(run.first.outcome == .broken)
        run.add(Observation(t: 120, who: "control", kind: .new, http: "1.1", what: .done, took: 0.2), true)
        #expect(run.first.outcome == .inconclusive)
    }

    @Test("servers on opposite sides of a cut may declare each other dead")
    func deathsAcrossACutAreRight() {
        var run = SyntheticRun(.noFalseDeath)
        run.history.faults.append(
            FaultRecord(
                number: 1, action: "cut", victims: ["controller-1", "controller-2", "controller-3"],
                others: ["controller-2", "controller-3"], began: 119, there: 119, ended: 122))
        run.history.deathReports.append(DeathReport(t: 121, server: "controller-1", peer: "controller-2"))
        run.history.deathReports.append(DeathReport(t: 121, server: "controller-3", peer: "controller-1"))
        #expect(run.first.outcome == .held)
    }

    @Test("log lines are sanitized for the terminal")
    func detailsArePrintable() {
        var run = SyntheticRun(.cleanLogs)
        run.history.logErrors.append(
            LogError(process: "controller-1", line: "\u{1b}[2Jé" + String(repeating: "x", count: 900)))
        let detail = run.first.details.first ?? ""
        #expect(detail.utf8.allSatisfy { (0x20...0x7e).contains($0) } && detail.utf8.count <= 200)
    }
}

@Suite("Validity of a run") struct ValidityCheckerTests {
    private func validity(_ run: SyntheticRun) -> [Verdict] {
        Checker.check(run.scenario, run.history).filter { $0.expectation == "faults" }
    }

    @Test("a fault that could not be injected makes the run inconclusive")
    func aFaultThatFailsIsReported() {
        var run = SyntheticRun(.failed(.new, .atMost(0)))
        run.history.faults[0].problem = "no such process"
        let verdicts = Checker.check(run.scenario, run.history)
        #expect(verdicts.count == 2 && verdicts[0].outcome == .held && verdicts[1].outcome == .inconclusive)
    }

    @Test("a refused operation fails the run")
    func aRefusedOperationBreaks() {
        var run = SyntheticRun(.failed(.new, .atMost(0)))
        run.history.faults[0].failure = "the next program refuses its configuration"
        let verdicts = Checker.check(run.scenario, run.history)
        #expect(verdicts.count == 2 && verdicts[0].outcome == .held && verdicts[1].outcome == .broken)
        run.add(Observation(t: 120, who: "control", kind: .new, http: "1.1", what: .done, took: 5), true)
        #expect(Checker.check(run.scenario, run.history)[1].outcome == .inconclusive)
    }

    @Test("a run without any of its faults is inconclusive")
    func noFaultIsReported() {
        var run = SyntheticRun(.failed(.new, .atMost(0)))
        run.scenario.faults = [FaultPlan(.kill, .leader, .every(.seconds(5), first: .zero), lasts: .seconds(1)...(.seconds(1)))]
        #expect(self.validity(run).isEmpty)
        run.history.faults = []
        run.history.skipped = ["kill: there is no leader now"]
        #expect(self.validity(run).first?.outcome == .inconclusive)
        #expect(self.validity(run).first?.details == ["kill: there is no leader now"])
    }

    @Test("a kind of fault that was due and never injected is reported")
    func anAbsentKindIsReported() {
        var run = SyntheticRun(.failed(.new, .atMost(0)))
        let second = Duration.seconds(1)...(.seconds(1))
        run.scenario.faults = [
            FaultPlan(.kill, .leader, .at(.zero), lasts: second), FaultPlan(.stop, .active, .at(.seconds(5)), lasts: second),
        ]
        #expect(self.validity(run).first?.measured == "never injected: stop")
        // Unless the run was too short for it, or its timing is random.
        run.scenario.faults[1].timing = .at(.seconds(25))
        #expect(self.validity(run).isEmpty)
        run.scenario.faults[1].timing = .random(second)
        #expect(self.validity(run).isEmpty)
    }

    @Test("dropped observations make the run inconclusive")
    func gapsAreReported() {
        var run = SyntheticRun(.failed(.new, .atMost(0)))
        run.history.dropped = 7
        #expect(Checker.check(run.scenario, run.history).last?.outcome == .inconclusive)
    }
}

@Suite("Quantiles") struct QuantilesTests {
    @Test func theNearestRankIsOneOfTheValues() {
        let values = Quantiles((1...100).map(Double.init).shuffled())
        #expect(values.value(0.5) == 50 && values.value(0.99) == 99 && values.value(1) == 100 && values.value(0) == 1)
        #expect(Quantiles([]).value(0.5) == nil && Quantiles([7]).value(0.99) == 7)
    }
}
