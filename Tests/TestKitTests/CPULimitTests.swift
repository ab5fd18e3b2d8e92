import Foundation
import Testing

@testable import TestKit

#if canImport(Glibc)
import Glibc
#endif

extension KernelFaults {
    @Suite("CPU limits")
    struct CPULimitTests {
        /// Two CPU-bound processes.
        private static let busy = ["bash", "-c", "(while :; do :; done) & while :; do :; done"]

        private func cpuTime(_ pid: pid_t) -> Double {
            ProcessTable.family(of: pid).map { ProcessTable.cpuSeconds(of: $0) ?? 0 }.reduce(0, +)
        }

        /// CPU seconds per second.
        private func share(_ process: ChildProcess, over seconds: Double) async throws -> Double {
            let (before, start) = (self.cpuTime(process.pid), monotonicSeconds())
            try await Task.sleep(for: .seconds(seconds))
            return (self.cpuTime(process.pid) - before) / (monotonicSeconds() - start)
        }

        private func starve(_ method: CPULimit.Method) async throws {
            try await withProgram(Self.busy) { process, _ in
                try await eventually("both to compute", within: .seconds(30)) { self.cpuTime(process.pid) > 0.2 }
                let limit = try CPULimit(of: process.pid, share: 0.1, method: method)
                #expect(limit.method == method)
                // Only a generous upper bound: on a busy machine it may get much less.
                let starved = try await self.share(process, over: 2)
                #expect(starved < 0.2, "\(starved)")
                let some = self.cpuTime(process.pid)
                try await eventually("progress under the limit") { self.cpuTime(process.pid) > some }
                limit.end()
                let fed = self.cpuTime(process.pid)
                try await eventually("progress without the limit", within: .seconds(60)) { self.cpuTime(process.pid) > fed + 1 }
                let family = ProcessTable.family(of: process.pid)
                process.signal(SIGTERM)
                for child in family.dropFirst() { kill(child, SIGKILL) }
            }
        }

        @Test("signals limit a process and its children to their share until the limit ends")
        func signals() async throws { try await self.starve(.signals) }

        @Test("a cgroup limits a process to its share", .enabled(if: isRoot && ControlGroup.cpu() != nil, "needs root"))
        func group() async throws { try await self.starve(.cgroup) }

        @Test(
            "the later of two limits applies, whichever ends first, and no cgroup is left behind",
            .enabled(if: isRoot && ControlGroup.cpu() != nil, "needs root"))
        func two() async throws {
            try await withProgram(["sleep", "60"]) { process, _ in
                let hierarchy = try #require(ControlGroup.cpu())
                let home = ControlGroup.group(of: process.pid, in: hierarchy)
                for isFirstFirst in [true, false] {
                    let one = try CPULimit(of: process.pid, share: 0.5)
                    let first = try #require(ControlGroup.group(of: process.pid, in: hierarchy))
                    let other = try CPULimit(of: process.pid, share: 0.005)
                    let second = try #require(ControlGroup.group(of: process.pid, in: hierarchy))
                    #expect(first != second)
                    let files = hierarchy.version == .one ? ["cpu.cfs_quota_us", "cpu.cfs_period_us"] : ["cpu.max"]
                    let limit = files.compactMap { readFile("\(second)/\($0)") }.joined()
                    #expect(limit.split(whereSeparator: \.isWhitespace) == ["1000", "200000"])
                    (isFirstFirst ? one : other).end()
                    #expect(ControlGroup.group(of: process.pid, in: hierarchy) == (isFirstFirst ? second : first))
                    (isFirstFirst ? other : one).end()
                    #expect(ControlGroup.group(of: process.pid, in: hierarchy) == home)
                    for path in [first, second] { #expect(!FileManager.default.fileExists(atPath: path)) }
                }
                let late = try CPULimit(of: process.pid, share: 0.5)
                await process.stop()
                late.end()
            }
        }

        @Test("an invalid share or pid is rejected")
        func refused() {
            for share in [0, -1, 1.5, .nan] { #expect(throws: TestError.self) { try CPULimit(of: getpid(), share: share) } }
            #expect(throws: TestError.self) { try CPULimit(of: .max, share: 0.5) }
        }

        @Test("cgroup files are written and parsed for both v1 and v2")
        func files() {
            #expect(ControlGroup.limit(0.05, .one).map(\.text) == ["100000", "5000"])
            #expect(ControlGroup.limit(0.05, .two).map(\.text) == ["5000 100000"])
            #expect(ControlGroup.limit(0.0001, .two).map(\.text) == ["1000 1000000"])
            let text = "2:cpuacct:/x\n1:cpu,cpuset:/a:b\n0::/user.slice\n"
            #expect(ControlGroup.name(text, .one) == "/a:b")
            #expect(ControlGroup.name(text, .two) == "/user.slice")
            #expect(ControlGroup.name("", .two) == nil)
        }
    }
}
