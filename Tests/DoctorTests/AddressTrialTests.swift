import AdminModel
import Testing

@testable import Doctor

@Suite struct AddressTrialTests {
    private let trial = AddressTrial(new: ["new"], givenUp: ["old"])

    private func verdict(reaching: [String], missing: [String] = []) -> AddressTrial.Verdict {
        let dials: [InquiryAnswer.Dial] =
            reaching.map { .init(address: $0, failure: nil) } + missing.map { .init(address: $0, failure: "closed") }
        return self.trial.verdict(on: InquiryAnswer(dials: dials))
    }

    @Test func onlyAWorkerThatDependsOnTheOldAddressIsStranded() {
        #expect(self.verdict(reaching: ["new"], missing: ["old"]) == .reached)
        #expect(self.verdict(reaching: ["old"], missing: ["new"]) == .stranded("closed"))
        #expect(self.verdict(reaching: ["old", "lan"], missing: ["new"]) == .unreached("closed"))
        #expect(self.verdict(reaching: [], missing: ["old", "new"]) == .unreached("closed"))
        #expect(self.verdict(reaching: ["old"]) == .uninformed)
        #expect(self.verdict(reaching: []) == .unconcerned)
    }

    @Test func aWorkerThatWasNotAskedDoesNotCountAsReached() {
        let old: AddressTrial.Verdict = self.trial.verdict(on: InquiryAnswer(refusal: "too old"))
        #expect(self.trial.result(of: [("w1", .reached), ("w2", old)]) == .skipped("w2 did not try new: too old"))
        #expect(self.trial.result(of: [("w1", .reached), ("w2", .unconcerned)]) == .passed)
    }
}
