import Netlink
import Provisioning
import Settings
import Testing

@testable import MachineSetup

@Suite struct KernelReviewTests {
    private func record(nodes: Bool = true, pods: Bool = false) -> SetupRecord {
        var record = SetupRecord(name: "m1", addresses: [], kubernetes: true)
        record.nodeNetwork = nodes ? .init() : nil
        record.podNetwork = pods ? .init() : nil
        return record
    }

    private func verdict(
        _ record: SetupRecord, lacking feature: KernelFeature, as role: Role = .client, before: SetupRecord? = nil,
        root: String = "",
        release: String? = nil
    ) -> String {
        var existing = Installation(role, on: Machine(root: root, hostName: "m1", usesSystemd: true))
        existing.record = before
        let review = KernelReview(record, over: existing)
        let facts = KernelFacts(missing: review.featuresToTry.filter { $0 == feature }, releaseWithoutModules: release)
        do { return try review.warnings(given: facts).map { "warning: \($0)" }.joined() } catch { return "\(error)" }
    }

    @Test func onlyTheOlderModesNeedTPROXY() {
        #expect(self.verdict(self.record(), lacking: .tproxy) == "")
        #expect(self.verdict(self.record(pods: true), lacking: .tproxy).hasPrefix("nothing was changed"))
        #expect(self.verdict(self.record(nodes: false), lacking: .socket).hasPrefix("nothing was changed"))
        #expect(self.verdict(self.record(), lacking: .socket, as: .server) == "")
    }

    @Test func aMachineIsAskedOnlyForWhatItUses() {
        #expect(self.verdict(SetupRecord(name: "m1", addresses: [], kubernetes: false), lacking: .policyRouting) == "")
        #expect(self.verdict(self.record(nodes: false), lacking: .nftables, as: .server) == "")
    }

    @Test func anEarlierSetupAndAnotherRootAreOnlyWarned() {
        #expect(self.verdict(self.record(), lacking: .masquerade, before: self.record()).hasPrefix("warning"))
        #expect(self.verdict(self.record(), lacking: .masquerade, root: "/image").hasPrefix("warning"))
        #expect(self.verdict(self.record(), lacking: .masquerade, before: self.record(nodes: false)).hasPrefix("nothing"))
    }

    @Test func aRebootBringsModulesBackButNoOption() {
        #expect(
            self.verdict(self.record(), lacking: .nftables, release: "6.1.0").contains(
                "reboot, because the modules of the running kernel 6.1.0"))
        #expect(!self.verdict(self.record(), lacking: .policyRouting, release: "6.1.0").contains("reboot"))
    }
}
