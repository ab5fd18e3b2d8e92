import Testing

@Suite struct ImportCorpusTests {
    @Test func theCorpusPasses() throws { try replayCorpus(of: "ImportFuzz", through: ImportCheck.run) }
}
