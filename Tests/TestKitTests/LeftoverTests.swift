import Foundation
import Testing

@testable import TestKit

#if canImport(Glibc)
import Glibc
#endif

@Suite("A run's resource journal")
struct LeftoverNoteTests {
    private static let all: [Leftover] = [
        .group(5, start: 6), .namespace("gtc1-1"), .mount("/a b", source: "s"), .cgroup("/c"), .setting("/f", was: "max 1\n"),
        .stopped(7, start: 8), .folder("/tmp/line\nbreak"), .socket("/run/\u{1F480}"),
    ]

    @Test("entries are read back, except forgotten ones and a torn last line")
    func notes() throws {
        let made = try Self.all.flatMap { try LeftoverNotes.line(.made($0)) }
        #expect(made.count { $0 == UInt8(ascii: "\n") } == Self.all.count)
        #expect(LeftoverNotes.resources(Data(made)) == Self.all)
        let gone = try LeftoverNotes.line(.gone(Self.all[1]))
        #expect(LeftoverNotes.resources(Data(made + gone)) == [Self.all[0]] + Self.all[2...])
        #expect(LeftoverNotes.resources(Data((made + gone).dropLast(5))) == Self.all)
        #expect(LeftoverNotes.resources(Data("{}\nx\n\n".utf8) + Data(made)) == Self.all)
    }

    @Test("a live run's journal is left alone by other runs, and is removed with its resources when the run ends")
    func lives() async throws {
        try await withFolder { folder in
            let notes = "\(folder)/notes"
            let one = try Leftovers.begin(in: notes)
            let made = "\(folder)/made"
            try one.note(.folder(made))
            try FileManager.default.createDirectory(atPath: "\(made)/inner", withIntermediateDirectories: true)
            let other = try Leftovers.begin(in: notes)
            LeftoverSweep(notes).sweep()
            #expect(FileManager.default.fileExists(atPath: "\(made)/inner"))
            #expect(try FileManager.default.contentsOfDirectory(atPath: notes).count == 2)
            one.end()
            one.end()
            #expect(!FileManager.default.fileExists(atPath: made))
            #expect(throws: TestError.self) { try one.note(.folder(made)) }
            other.end()
            #expect(try FileManager.default.contentsOfDirectory(atPath: notes).isEmpty)
        }
    }

    @Test("a process that reuses a recorded pid is left alone")
    func others() async throws {
        try await withProgram(["sleep", "60"]) { process, _ in
            let start = try #require(ProcessTable.startTime(of: process.pid))
            LeftoverSweep.remove([.group(process.pid, start: start + 1)])
            #expect(process.isRunning)
            process.signal(SIGSTOP)
            LeftoverSweep.remove([.stopped(process.pid, start: start)])
            try await eventually("it to go on") { readFile("/proc/\(process.pid)/stat").contains(") S ") }
            LeftoverSweep.remove([.group(process.pid, start: start)])
            #expect(!process.isRunning && process.end == .signal(SIGKILL))
        }
    }

    @Test("a journal cannot have the root or a top-level directory deleted")
    func unsafePaths() {
        for path in ["", "/", "/usr", "//usr/", "/tmp/../usr"] { #expect(!LeftoverSweep.isSafeToDelete(path), "\(path)") }
        #expect(LeftoverSweep.isSafeToDelete("/tmp/run"))
    }

    @Test("a mount from another source is left alone", .enabled(if: isRoot, "needs root"))
    func foreignMount() async throws {
        try await withFolder { folder in
            let disk = try SmallDisk(at: "\(folder)/disk", bytes: 65_536)
            defer { disk.remove() }
            LeftoverSweep.remove([.mount(disk.path, source: "another")])
            #expect(Mounts.now().contains { $0.path == disk.path })
        }
    }

    @Test("journals in a directory that other users can write to are not trusted")
    func trust() async throws {
        try await withFolder { folder in
            #expect(chmod(folder, 0o777) == 0)
            #expect(throws: TestError.self) { try Leftovers.begin(in: folder) }
            #expect(mkdir("\(folder)/private", 0o700) == 0 && symlink("\(folder)/private", "\(folder)/link") == 0)
            #expect(throws: TestError.self) { try Leftovers.begin(in: "\(folder)/link") }
        }
    }

    @Test("a mark distinguishes finished runs, live runs and runs in another PID namespace")
    func marks() {
        #expect(RunMark(RunMark.own.text) == RunMark.own && !RunMark.own.isOver)
        var other = RunMark(pid: getpid(), start: RunMark.own.start + 1, pidNamespace: RunMark.own.pidNamespace)
        #expect(other.isOver, "the same number, another process")
        other = RunMark(pid: other.pid, start: other.start, pidNamespace: "1")
        #expect(!other.isOver)
        for text in ["", "1", "1-2", "1-2-3-4", "x-2-3", "1-2-x", "-1-2-3"] { #expect(RunMark(text) == nil, "\(text)") }
    }
}
