import Foundation
import Testing

/// Seeded schedules: streams of every kind over links that break at any byte.
///
/// `GOTUNNEL_SEEDS` sets the number of schedules of a long run. A failure prints its seed; `GOTUNNEL_SEED` runs only that one.
@Suite struct ResumePropertyTests {
    private static let groups = 8

    @Test(arguments: sampled(0..<ResumePropertyTests.groups))
    func bytesAndStreamsSurviveAnyCut(group: Int) {
        let environment = ProcessInfo.processInfo.environment
        let count = environment["GOTUNNEL_SEEDS"].flatMap { Int($0) } ?? 1_600
        var seeds = (0..<count).filter { $0 % Self.groups == group }.map { UInt64($0) }
        if let only = environment["GOTUNNEL_SEED"].flatMap({ UInt64($0) }) { seeds = group == 0 ? [only] : [] }
        var tally = SimulationTally()
        for seed in seeds {
            let pair = SimulatedPair(seed: seed)
            do {
                try pair.run()
            } catch {
                Issue.record("seed \(seed): \(error)")
            }
            tally += pair.tally
        }
        print("group \(group): \(tally)")
        if seeds.count >= 50 { #expect(tally.allCuts > 10 * seeds.count, "too few cuts to show anything") }
    }
}
