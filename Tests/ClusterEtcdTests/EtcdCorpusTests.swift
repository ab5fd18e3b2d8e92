import Testing

@Suite struct EtcdCorpusTests {
    @Test func theCorpusPasses() throws { try replayCorpus(of: "EtcdFuzz", through: EtcdCheck.run) }
}
