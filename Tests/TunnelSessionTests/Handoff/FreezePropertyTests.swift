import Foundation
import NIOCore
import Testing
import TunnelWire

@testable import TunnelSession

/// Seeded schedules: processes are replaced at any time, over links that break at any byte.
///
/// `GOTUNNEL_SEEDS` sets the number of schedules of a long run. A failure prints its seed; `GOTUNNEL_SEED` runs only that one.
@Suite struct FreezePropertyTests {
    private static let groups = 4

    @Test(arguments: sampled(0..<FreezePropertyTests.groups))
    func bytesAndStreamsSurviveAnyFreeze(group: Int) {
        let environment = ProcessInfo.processInfo.environment
        let count = environment["GOTUNNEL_SEEDS"].flatMap { Int($0) } ?? 400
        var seeds = (0..<count).filter { $0 % Self.groups == group }.map { UInt64($0) }
        if let only = environment["GOTUNNEL_SEED"].flatMap({ UInt64($0) }) { seeds = group == 0 ? [only] : [] }
        var tally = FreezeTally()
        for seed in seeds {
            let world = FreezeWorld(seed: seed)
            do {
                try world.run()
            } catch {
                Issue.record("seed \(seed): \(error)")
            }
            tally += world.tally
        }
        print("group \(group): \(tally)")
        guard seeds.count >= 50 else { return }
        #expect(tally.freezes > 2 * seeds.count && tally.incomplete > 5 && tally.undecoded > 5, "too little to show anything")
        #expect(tally.together > 10 && tally.unopened > 10 && tally.replayed > 100 && tally.queued > 10_000)
    }
}
