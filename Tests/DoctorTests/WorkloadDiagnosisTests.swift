import Addresses
import Provisioning
import Settings
import Testing

@testable import Doctor

@Suite struct WorkloadDiagnosisTests {
    private func findings(
        _ neighbours: NeighbourFacts = NeighbourFacts(), pod: String = "10.244.1.2", failure: String? = nil
    ) throws -> [Finding] {
        let facts = WorkloadFacts(
            address: try #require(IPAddress(pod)),
            apiserver: .init(target: try #require(HostPort("10.96.0.1:443")), failure: failure),
            dns: .init(target: try #require(HostPort("10.96.0.10:53"))))
        let ranges = [try #require(CIDR("10.244.1.0/24"))]
        return WorkloadDiagnosis(neighbours: neighbours, needs: FirewallNeeds(mark: 0x1000), reachesPods: true, podCIDRs: ranges)
            .workloads(facts)
    }

    @Test func whatWasNotTriedIsNotOK() throws {
        let findings = try self.findings()
        #expect(findings.map(\.status) == [.ok, .ok, .skipped])
        #expect(DoctorReport([.init(config: "f", checks: findings)]).text.hasSuffix("1 skipped; not checked: workloads\n"))
    }

    @Test(arguments: [
        (NeighbourFacts(firewalls: [.init(name: "ufw", isPrepared: false)]), "ufw is active"),
        (NeighbourFacts(firewalls: [.init(name: "ufw", isPrepared: true)]), "NetworkPolicies"),
        (NeighbourFacts(conflictingRules: ["9: fwmark 0x1000/0x1000 lookup 7"]), "another mark"),
        (NeighbourFacts(isForwarding: false), "net.ipv4.ip_forward"),
        (NeighbourFacts(cni: "05-cilium.conflist"), "eBPF"),
    ])
    func aFailureNamesWhatIsInTheWay(neighbours: NeighbourFacts, cause: String) throws {
        let finding = try #require(try self.findings(neighbours, failure: "no answer in time").first)
        #expect(finding.status == .fault && finding.remedy?.contains(cause) == true)
    }

    @Test(arguments: [(false, Finding.Status.fault), (true, .warning)])
    func ufwCutsPodsOffOnlyIfItLacksMoreThanAPort(lacksOnlyPorts: Bool, status: Finding.Status) {
        let neighbours = NeighbourFacts(firewalls: [.init(name: "ufw", isPrepared: false, lacksOnlyPorts: lacksOnlyPorts)])
        let diagnosis = FirewallDiagnosis(neighbours: neighbours, needs: FirewallNeeds(mark: 0x1000), hasUntriedPods: true)
        #expect(diagnosis.findings.map(\.status) == [status])
    }

    @Test func aDNSFailureNamesThePodsThatAreOutOfReach() throws {
        let (target, range) = (try #require(HostPort("10.96.0.1:443")), try #require(CIDR("10.244.0.0/24")))
        let dns = WorkloadFacts.Attempt(target: try #require(HostPort("10.96.0.10:53")), failure: "no answer in time")
        let facts = WorkloadFacts(address: try #require(IPAddress("10.244.1.2")), apiserver: .init(target: target), dns: dns)
        let diagnosis = WorkloadDiagnosis(
            neighbours: NeighbourFacts(), needs: FirewallNeeds(), reachesPods: true, unrouted: [range])
        #expect(diagnosis.workloads(facts)[1].remedy?.contains("10.244.0.0/24 are out of this host's reach") == true)
    }

    @Test func aPodOutsideEveryPodCIDRBlamesTheCNI() throws {
        let finding = try #require(try self.findings(NeighbourFacts(cni: "10-calico.conflist"), pod: "10.244.80.194").first)
        #expect(finding.status == .fault && finding.message.contains("(10-calico.conflist) has address pools"))
    }
}
