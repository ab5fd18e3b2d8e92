#if FAULTS
import ClusterCore
import Testing

@testable import Simulation

/// The mutants of `make mutants` that are caught at once.
@Suite("Mutants")
struct MutantTests {
    @Test("are detected", arguments: sampled([ClusterMutant.skipFsync, .answerEarly, .quorumOfLiveView]))
    func noticed(mutant: ClusterMutant) {
        let isNoticed = (1...5 as ClosedRange<UInt64>).contains { seed in
            !Simulation.run(SimulationPlan(seed: seed, duration: .seconds(60), mutant: mutant)).violations.isEmpty
        }
        #expect(isNoticed)
    }
}
#endif
