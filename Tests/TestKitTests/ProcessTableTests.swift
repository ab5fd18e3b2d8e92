import Foundation
import Testing

@testable import TestKit

#if canImport(Glibc)
import Glibc
#endif

@Suite("The process table")
struct ProcessTableTests {
    @Test("a process is identified by its pid and start time, and is not found after it exits")
    func identity() async throws {
        let own = try #require(ProcessTable.startTime(of: getpid()))
        #expect(ProcessTable.isRunning(getpid(), since: own))
        #expect(!ProcessTable.isRunning(getpid(), since: own + 1))
        #expect(ProcessTable.startTime(of: .max) == nil)
        let start = try await withProgram(["sleep", "60"]) { process, _ in
            let start = try #require(ProcessTable.startTime(of: process.pid))
            #expect(ProcessTable.isRunning(process.pid, since: start))
            #expect(ProcessTable.group(of: process.pid) == process.pid)
            await process.stop()
            #expect(!ProcessTable.isRunning(process.pid, since: start))
            return start
        }
        #expect(start >= own)
    }

    @Test("a process's family is itself and all its descendants")
    func family() async throws {
        try await withProgram(["sh", "-c", "sh -c 'sleep 60 & wait' & wait"]) { process, _ in
            try await eventually("three generations") { ProcessTable.family(of: process.pid).count == 3 }
            #expect(ProcessTable.family(of: process.pid).first == process.pid)
            #expect(ProcessTable.family(of: getpid()).contains(process.pid))
        }
        #expect(ProcessTable.family(of: .max).isEmpty)
    }

    @Test("a program name may contain any character")
    func names() {
        #expect(ProcessTable.fields(stat: "42 (a ) b (c) S 1 40\n")?.map(String.init) == ["S", "1", "40"])
        #expect(ProcessTable.fields(stat: "42") == nil)
    }

    @Test("a sample reports a process's resource usage, and grows with it")
    func samples() async throws {
        let few = try #require(ProcessSample(of: getpid(), name: "own", at: 7))
        #expect(few.name == "own" && few.t == 7 && few.memory > 1 << 20 && few.openFiles > 2)
        let script = "exec 7</dev/null 8</dev/null; i=0; while [ $i -lt 300000 ]; do i=$((i+1)); done; echo done; exec sleep 60"
        try await withProgram(["bash", "-c", script]) { process, log in
            try await eventually("the work to be done", within: .seconds(60)) { readFile(log) == "done\n" }
            // The shell execs another program, which briefly opens its libraries.
            try await eventually("its own files alone") {
                ProcessSample(of: process.pid, name: "worker", at: 0)?.openFiles == 5
            }
            let sample = try #require(ProcessSample(of: process.pid, name: "worker", at: 1))
            #expect(sample.openFiles == 5 && sample.cpu > 0)
            await process.stop()
            #expect(ProcessSample(of: process.pid, name: "worker", at: 2) == nil)
        }
    }

    @Test("mounts are parsed in the kernel's format, with spaces escaped in octal")
    func mounts() {
        let text = """
            22 1 0:21 / /sys/fs/cgroup/cpu rw,relatime shared:1 - cgroup cgroup rw,cpu,cpuacct
            23 1 0:22 / /a\\040b\\134c rw - tmpfs gotunnel\\040x rw,size=1024k
            torn 1 0:22
            """
        let mounts = Mounts.parse(text)
        #expect(mounts.count == 2)
        #expect(mounts.first?.options == ["rw", "cpu", "cpuacct"])
        #expect(mounts.last == Mounts.Mount(path: "/a b\\c", type: "tmpfs", source: "gotunnel x", options: ["rw", "size=1024k"]))
    }
}
