import Foundation

/// A limit on the processor time of a control group: systemd's `CPUQuota=`, or the CPU limit of a container. When it is used up, the kernel
/// stops every thread until the period is over, usually after 100 ms (Documentation/scheduler/sched-bwc.rst of Linux).
package enum CPUQuota {
    /// Whether this process had one when that was first asked.
    package static let isSet = Self.isSet { try? String(contentsOfFile: $0, encoding: .utf8) }

    /// Looks at the process's own group and at all above it, with cgroup v2 and v1.
    ///
    /// - Parameter read: gives the text of the file at a path; nil if there is none.
    static func isSet(read: (_ path: String) -> String?) -> Bool {
        (read("/proc/self/cgroup") ?? "").split(separator: "\n").flatMap(self.files).contains { path in
            // Without a limit, the first word is "max" in v2 and "-1" in v1.
            read(path)?.first?.isNumber == true
        }
    }

    /// Where a quota may stand, for a line "hierarchy:controllers:path" (cgroups(7)).
    private static func files(of line: Substring) -> [String] {
        let fields = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
        guard fields.count == 3 else { return [] }
        let isUnified = fields[1].isEmpty
        guard isUnified || fields[1].split(separator: ",").contains("cpu") else { return [] }
        let (root, file) = isUnified ? ("/sys/fs/cgroup", "cpu.max") : ("/sys/fs/cgroup/cpu", "cpu.cfs_quota_us")
        let groups = fields[2].split(separator: "/").map(String.init)
        return (0...groups.count).map { ([root] + groups.prefix($0) + [file]).joined(separator: "/") }
    }
}
