import Testing

@testable import TunnelTransport

@Suite struct CPUQuotaTests {
    private static let unified = "0::/system.slice/gotunnel-server.service\n"
    private static let hybrid = "4:cpuset:/other\n3:cpu,cpuacct:/pods/one\n0::/\n"

    private func isSet(groups: String?, _ file: String, _ text: String) -> Bool {
        CPUQuota.isSet { $0 == "/proc/self/cgroup" ? groups : $0 == "/sys/fs/cgroup/\(file)" ? text : nil }
    }

    /// The last is what a container sees of its own group.
    @Test(arguments: ["system.slice/gotunnel-server.service/cpu.max", "system.slice/cpu.max", "cpu.max"])
    func itsOwnGroupCountsAndAllAbove(file: String) {
        #expect(self.isSet(groups: Self.unified, file, "50000 100000\n"))
        #expect(!self.isSet(groups: Self.unified, file, "max 100000\n"))
    }

    @Test func withTheFirstVersionOnlyTheCPUControllerCounts() {
        #expect(self.isSet(groups: Self.hybrid, "cpu/pods/cpu.cfs_quota_us", "50000\n"))
        #expect(!self.isSet(groups: Self.hybrid, "cpu/pods/cpu.cfs_quota_us", "-1\n"))
        #expect(!self.isSet(groups: Self.hybrid, "cpu/other/cpu.cfs_quota_us", "50000\n"))
    }

    @Test(arguments: [nil, "", "nonsense", "0:"]) func withoutControlGroupsThereIsNone(groups: String?) {
        #expect(!self.isSet(groups: groups, "cpu.max", "50000 100000\n"))
    }
}
