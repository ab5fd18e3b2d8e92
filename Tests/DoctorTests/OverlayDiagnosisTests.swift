import AdminModel
import Testing

@testable import Doctor

@Suite struct OverlayDiagnosisTests {
    /// A packet from w1 that a rule of the other machine has dropped, or that was lost.
    private func trial(with name: String, _ role: NodeNetworkStatus.Role, isDropped: Bool = true) -> OverlayTrial {
        var end = TraceReport.End(.request, packet: "UDP 198.19.0.1 > 10.0.0.11:8472")
        end.input = "gotunnel0"
        end.obstacle = TraceReport.Obstacle("a rule stops it", remedy: nil)
        end.obstacle?.isForeignRule = true
        var second = OverlayTrial.Failure.End(name, role)
        if isDropped { second.trace.ends = [end] }
        var trial = OverlayTrial()
        trial.failures = [.init(first: .init("w1", .worker), second: second)]
        return trial
    }

    private func kind(_ trial: OverlayTrial, for name: String = "w1", isWorker: Bool = true) -> Substring {
        "\(OverlayDiagnosis(trial).result(for: name, isWorker: isWorker))".prefix { $0 != "(" }
    }

    @Test func onlyAnotherWorkersFaultLetsAMachineBeReady() {
        #expect(self.kind(self.trial(with: "c1", .controller)) == "stopped")
        #expect(self.kind(self.trial(with: "n1", .ordinaryNode, isDropped: false)) == "failed")
        #expect(self.kind(self.trial(with: "w2", .worker)) == "doubtful")
        #expect(self.kind(self.trial(with: "c1", .controller), for: "c1", isWorker: false) == "stopped")
        #expect(self.kind(self.trial(with: "c1", .controller), for: "c2", isWorker: false) == "needless")
    }

    @Test func whatWasLeftOutIsNamed() {
        var trial = OverlayTrial()
        trial.passed = 40
        trial.omissions = [.init(names: ["w7", "w8"], count: 60, reason: "time ran out")]
        #expect(
            OverlayDiagnosis(trial).result(for: "w1", isWorker: true)
                == .skipped("40 passed; left out were w7, w8 and 58 more, because time ran out"))
    }

    @Test func doctorNamesACauseOnceAndOnlyWarnsOfALoss() {
        let dropped = OverlayDiagnosis(self.trial(with: "c1", .controller))
        #expect(dropped.findings(besides: []).map(\.status) == [.fault])
        #expect(dropped.findings(besides: dropped.culprits).isEmpty)
        #expect(
            OverlayDiagnosis(self.trial(with: "c1", .controller, isDropped: false)).findings(besides: []).map(\.status) == [
                .warning
            ])
    }
}
