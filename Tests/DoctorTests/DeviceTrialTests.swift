import Testing

@testable import Doctor

@Suite struct DeviceTrialTests {
    /// For a controller, an ordinary Node and a worker.
    private func results(silence: String?, echo: NodeHealth.Echo) throws -> [Substring] {
        let trial = DeviceTrial(target: try address("10.0.0.11:10250"), silence: silence, echo: echo)
        return [DeviceTrial.Need.connection, .anyAnswer, .nothing].map { "\(trial.result(for: $0))".prefix(while: \.isLetter) }
    }

    @Test func itFailsOnlyOnWhatTheMachineNeeds() throws {
        #expect(try self.results(silence: nil, echo: .answered(size: 1_500)) == ["passed", "passed", "passed"])
        #expect(try self.results(silence: nil, echo: .failed("")) == ["skipped", "skipped", "skipped"])
        #expect(try self.results(silence: "no answer", echo: .answered(size: 1_500)) == ["failed", "doubtful", "doubtful"])
        #expect(try self.results(silence: "no answer", echo: .failed("")) == ["failed", "failed", "doubtful"])
        #expect(try self.results(silence: "no answer", echo: .onlySmall(lostSize: 1_500)) == ["failed", "failed", "failed"])
    }
}
