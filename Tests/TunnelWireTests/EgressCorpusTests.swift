import Testing

@Suite struct EgressCorpusTests {
    @Test func theCorpusPasses() throws { try replayCorpus(of: "EgressFuzz", through: EgressCheck.run) }
}
