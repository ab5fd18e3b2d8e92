import AdminModel
import Testing

@testable import Doctor

@Suite struct FleetSummaryTests {
    private func summary(own: [Finding] = [], workers: Int = 3) -> FleetSummary {
        let machines =
            ["c1", "c2"].map { NodeRow(name: $0, role: .controller, state: .online) }
            + (1...workers).map { NodeRow(name: "w\($0)", role: .worker, state: .online) }
        var summary = FleetSummary(
            own: .init(config: "", role: "server", name: "c1", checks: own), culprits: [], machines: machines)
        for name in summary.toAsk { summary.answers[name] = self.answer("daemon", "ok") }
        return summary
    }

    private func answer(_ check: String, _ status: String, _ message: String = "text") -> InquiryAnswer {
        InquiryAnswer(checks: [InquiryAnswer.Check(check: check, status: status, message: message)])
    }

    @Test func aThousandHealthyWorkersTakeOneLine() {
        let sections = self.summary(workers: 1_000).sections
        #expect(sections.flatMap(\.checks).map(\.message) == ["1001 of 1001 other machines gave their own diagnosis"])
        #expect(sections.map(\.leftOut) == [[]])
    }

    @Test func aFaultOnAnyMachineCounts() {
        var summary = self.summary()
        summary.answers[DaemonID(name: "w2", role: .worker)] = self.answer("configuration", "fault")
        #expect(summary.sections.map(\.name) == ["c1", "w2"])
        #expect(DoctorReport(summary.sections).faults == 1)
    }

    @Test func everyMachineThatIsLeftOutIsNamedWithItsReason() {
        let rows =
            self.summary().machines + [
                NodeRow(name: "w4", role: .worker, state: .offline), NodeRow(name: "n1", role: .other, state: .unknown),
            ]
        var summary = FleetSummary(own: self.summary().own, culprits: [], machines: rows, answers: self.summary().answers)
        summary.answers[DaemonID(name: "w1", role: .worker)] = InquiryAnswer(refusal: "it has client.remote_doctor: false")
        summary.answers[DaemonID(name: "w2", role: .worker)] = nil
        summary.answers[DaemonID(name: "w3", role: .worker)] = self.answer("workloads", "skipped", "needs root")
        let own = summary.sections[0]
        #expect(DoctorReport(summary.sections).text.hasSuffix("; left out: w1, w2, w4, n1\n"))
        for words in [
            ["w1", "remote_doctor"], ["w2", "time ran out"], ["w4", "offline"], ["n1", "not joined"], ["on w3", "needs root"],
        ] {
            #expect(own.checks.contains { $0.status == .skipped && words.allSatisfy($0.line.contains) }, "\(words)")
        }
    }

    @Test func aWorkerDoesNotAnswerForTheControllerOfItsName() {
        let rows = self.summary().machines + [NodeRow(name: "c2", role: .worker, state: .online)]
        let summary = FleetSummary(own: self.summary().own, culprits: [], machines: rows)
        #expect(summary.toAsk.filter { $0.name == "c2" }.map(\.role) == [.controller, .worker])
    }

    @Test func thoseAtFaultAreAskedFirst() {
        #expect(self.summary(own: [Finding(.nodes, .fault, about: "w3", "fails")]).toAsk.map(\.name) == ["w3", "c2", "w1", "w2"])
    }

    @Test(arguments: [("limits", 0), ("dns", 1)]) func whatAMachineHasReportedIsSaidOnce(check: String, kept: Int) {
        var reported = Finding(.workers, .warning, about: "w1", "state_dir: its disk is full")
        reported.risk = .stateDirectory
        var summary = self.summary(own: [reported])
        summary.answers[DaemonID(name: "w1", role: .worker)] = self.answer(check, "fault")
        #expect(summary.sections[0].checks[.workers].count == kept)
    }

    @Test func anotherControllerDoesNotRepeatWhatConcernsTheCluster() {
        var summary = self.summary(own: [Finding(.versions, .warning, "mixed"), Finding(.limits, .warning, "full")])
        summary.answers[DaemonID(name: "c2", role: .controller)] = self.answer("versions", "warning", "mixed")
        #expect(summary.sections.map(\.name) == ["c1"])
        summary.answers[DaemonID(name: "c2", role: .controller)] = self.answer("limits", "warning", "full")
        #expect(summary.sections.map(\.name) == ["c1", "c2"])
    }
}
