import Glibc
import Testing

@Suite struct LifeModelTests {
    /// `MISTAKE_SEEDS` sets another number of seeds, or a range such as `100-199`.
    @Test func noMistakeCostsARevocationUnasked() {
        var situations: Set<MistakeWorld.Situation> = []
        let bounds = (getenv("MISTAKE_SEEDS").map { String(cString: $0) } ?? "32").split(separator: "-").compactMap { UInt64($0) }
        for seed in bounds.count == 2 ? bounds[0]..<bounds[1] + 1 : 0..<(bounds.first ?? 0) {
            do {
                var world = try MistakeWorld(seed: seed)
                for _ in 0..<25 { try world.step() }
                situations.formUnion(world.situations)
            } catch {
                Issue.record("seed \(seed): \(error)")
            }
        }
        #expect(situations == Set(MistakeWorld.Situation.allCases))
    }

    /// In the first, two restores each expect the other to follow. In the second, a reverted leader uses a ballot again.
    @Test(arguments: [291, 843] as [UInt64])
    func seedsThatOnceHidASplit(seed: UInt64) throws {
        var world = try MistakeWorld(seed: seed)
        for _ in 0..<25 { try world.step() }
    }

    @Test(arguments: [0, 500, 1_000, 1_500] as [UInt64])
    func randomCommandsDoWhatTheModelSays(firstSeed: UInt64) throws {
        for seed in firstSeed..<firstSeed + 500 {
            var world = try LifeWorld(seed: seed)
            do {
                for _ in 0..<40 { try world.step() }
            } catch {
                Issue.record("seed \(seed): \(error)")
                return
            }
        }
    }
}
