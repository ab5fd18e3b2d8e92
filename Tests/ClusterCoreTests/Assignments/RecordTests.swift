import ClusterAPI
import NIOCore
import Testing
import TunnelWire

@testable import ClusterCore

@Suite struct RecordTests {
    private var run = AgreementScript()

    private mutating func play(_ script: String) { _ = self.run.run(script) }

    private mutating func write(_ id: UInt64, at name: ServerName, _ key: String, from old: [UInt8]?, to new: [UInt8]?) {
        self.run.world.apply(.administer(id: id, .write([RecordWrite(key: key, expected: old, value: new)])), to: name)
    }

    private func answer(_ id: UInt64, at name: ServerName) -> RequestOutcome? { self.run.world.places[name]?.answers[id] }

    private func records(at name: ServerName) -> Records? { self.run.world.places[name]?.records }

    @Test mutating func ofTwoConcurrentWritesOneWins() {
        self.play("> cluster ABC\n> elect A")
        self.write(1, at: "B", "k", from: nil, to: [1])
        self.write(2, at: "C", "k", from: nil, to: [2])
        self.play("> pass 500")
        #expect(self.answer(1, at: "B") == .done && self.answer(2, at: "C") == .conflict)
        for name in ["A", "B", "C"] { #expect(self.records(at: name) == ["k": [1]]) }
        self.write(3, at: "B", "k", from: nil, to: [1])
        self.play("> pass 500")
        #expect(self.answer(3, at: "B") == .done, "a retransmission succeeds")
    }

    @Test mutating func aServerThatWasDownLearnsOfADeletion() {
        self.play("> cluster ABC\n> elect A")
        self.write(1, at: "A", "k", from: nil, to: [1])
        self.play("> pass 500\n> crash C\n> reset A-C\n> reset B-C")
        self.write(2, at: "A", "k", from: [1], to: nil)
        self.write(3, at: "A", "other", from: nil, to: [])
        self.play("> pass 500\n> restart C")
        #expect(self.records(at: "C") == ["k": [1]], "the stored records are reported at the start")
        self.play("> pass 500")
        #expect(self.records(at: "C") == ["other": []])
    }

    @Test mutating func aLeaderWithoutAQuorumAnswersNeitherWritesNorReads() {
        self.play("> cluster ABC\n> elect A")
        self.write(1, at: "A", "k", from: nil, to: [1])
        self.play("> pass 500\n> silence A-B\n> silence A-C")
        self.write(2, at: "A", "k", from: [1], to: [1])
        self.write(3, at: "A", "k", from: [1], to: nil)
        self.play("> pass 500")
        #expect(self.answer(2, at: "A") == nil && self.answer(3, at: "A") == nil)
        #expect(self.records(at: "A") == ["k": [1]])
    }

    @Test mutating func theFirstRecordNeedsOnlyAQuorum() {
        self.play("> cluster ABC\n> elect A\n> crash C\n> reset A-C\n> reset B-C")
        self.write(1, at: "B", "k", from: nil, to: [1])
        self.play("> restart C\n> pass 500")
        #expect(self.answer(1, at: "B") == .done)
        #expect(self.run.world.places["C"]?.disk?.state.records?["k"] == [1])
    }

    @Test(arguments: [nil, [:], ["a": [], "worker/w1": [1, 2]]] as [Records?])
    func stateRoundTrips(records: Records?) throws {
        var state = AssignmentState()
        state.records = records
        for message in [AssignmentsMessage.install(ballot: .zero, state), .fetched(term: 1, ballot: .zero, state)] {
            var buffer = ByteBuffer()
            message.write(into: &buffer)
            #expect(try AssignmentsMessage(reading: &buffer) == message)
        }
        let stored = StoredState(state: state)
        #expect(try StoredState(decoding: stored.encoded(), hasRecords: records != nil) == stored)
    }

    /// Under crashes, lost messages and leader changes, every acknowledged swap is in the history of the final value.
    @Test func noAcknowledgedWriteIsLost() {
        var total = 0
        for seed in 0..<UInt64(40) {
            var plan = AgreementExplorer.Plan()
            (plan.writesRecords, plan.steps) = (true, 500)
            var explorer = AgreementExplorer(seed: seed, plan: plan)
            explorer.run()
            let hasHealed = explorer.heal()
            #expect(hasHealed, "seed \(seed)")
            let longest = explorer.world.places.values.map { $0.records["swaps"] ?? [] }.max { $0.count < $1.count } ?? []
            for value in explorer.acknowledged { #expect(longest.starts(with: value), "seed \(seed)") }
            total += explorer.acknowledged.count
        }
        #expect(total > 40)
    }
}
