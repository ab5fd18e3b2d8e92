import Testing

@Suite struct KubernetesCorpusTests {
    @Test func theCorpusPasses() throws { try replayCorpus(of: "KubernetesFuzz", through: KubernetesCheck.run) }
}
