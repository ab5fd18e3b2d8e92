import Testing

@testable import ClusterCore

/// Random runs, which cover cases that the scripts miss.
@Suite("Randomized elections and assignments")
struct AgreementExplorerTests {
    @Test func nothingThatMustNotHappenHappens() {
        var told = 0
        var terms = 0
        var passedOn = 0
        let seeds = sampled(UInt64(1)...240)
        for seed in seeds {
            let plan = AgreementExplorer.plan(seed: seed)
            var explorer = AgreementExplorer(seed: seed, plan: plan)
            explorer.run()
            #expect(explorer.checker.violations == [], "seed \(seed)")
            told += explorer.checker.told.values.reduce(0) { $0 + $1.count }
            terms += explorer.checker.leaders.count
            passedOn += explorer.checker.told.values.count { Set($0.map(\.client)).count > 1 }
            if plan.heals, explorer.checker.violations.isEmpty {
                let isWell = explorer.heal()
                #expect(isWell, "seed \(seed) does not heal")
            }
        }
        #expect(
            told > seeds.count * 5 / 3 && terms > seeds.count * 5 / 4 && passedOn > seeds.count / 48,
            "too little happened to say anything: \(told) ports given, \(terms) terms, \(passedOn) ports given to another client")
    }

    #if FAULTS
    /// A checker that never fails would prove nothing. The rarer mutants are left to the scripts and the simulator.
    @Test(arguments: sampled([ClusterMutant.voteTwice, .answerEarly, .ignoreBase, .skipFetch, .quorumOfLiveView, .reuseEarly]))
    func aFaultIsNoticed(mutant: ClusterMutant) {
        let isNoticed = (1...60 as ClosedRange<UInt64>).contains { seed in
            var explorer = AgreementExplorer(seed: seed, plan: AgreementExplorer.plan(seed: seed), mutant: mutant)
            explorer.run()
            return !explorer.checker.violations.isEmpty
        }
        #expect(isNoticed)
    }
    #endif
}
