import Testing

@Suite struct LifeModelTests {
    @Test(arguments: stride(from: UInt64(0), to: 2_000, by: 500))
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
