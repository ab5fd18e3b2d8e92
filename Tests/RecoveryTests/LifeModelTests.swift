import Testing

@Suite struct LifeModelTests {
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
