import Testing

@Suite struct InvitationCorpusTests {
    @Test func theCorpusPasses() throws { try replayCorpus(of: "InvitationFuzz", through: InvitationCheck.run) }
}
