import Foundation
import Testing

@testable import TestKit

#if canImport(Glibc)
import Glibc
#endif

@Suite("File descriptor limits")
struct FileDescriptorLimitTests {
    /// On request, opens as many files as it can, closes them, and only then prints the count and the error: the next limit
    /// is computed from the descriptors that are open.
    static let opener = [
        "perl", "-e",
        """
        $| = 1; use POSIX; $SIG{USR1} = sub { my @f; my $n = 0; while ($n < 100) { open(my $f, '<', '/dev/null') or last; \
        push @f, $f; $n++ } my $error = $n < 100 ? $!+0 : 0; @f = (); print "$n $error\\n"; }; \
        print "ready\\n"; sleep 1 while 1
        """,
    ]

    private func ask(_ process: ChildProcess, _ log: String) async throws -> [Int] {
        let lines = readFile(log).split(separator: "\n").count
        process.signal(SIGUSR1)
        try await eventually("an answer") { readFile(log).hasSuffix("\n") && readFile(log).split(separator: "\n").count > lines }
        return readFile(log).split(separator: "\n").last?.split(separator: " ").compactMap { Int($0) } ?? []
    }

    @Test("a process can open only the given number more, the lowest limit applies, and the original is restored")
    func exhausted() async throws {
        try await withProgram(Self.opener) { process, log in
            try await eventually("the program") { readFile(log) == "ready\n" }
            #expect(try await self.ask(process, log) == [100, 0])
            let three = try FileDescriptorLimit(of: process.pid, more: 3)
            #expect(try await self.ask(process, log) == [3, Int(EMFILE)])
            let none = try FileDescriptorLimit(of: process.pid, more: 0)
            #expect(try await self.ask(process, log) == [0, Int(EMFILE)])
            three.end()
            #expect(try await self.ask(process, log) == [0, Int(EMFILE)], "the other is still active")
            none.end()
            none.end()
            #expect(try await self.ask(process, log) == [100, 0])
            let last = try FileDescriptorLimit(of: process.pid, more: 1)
            await process.stop()
            last.end()
            #expect(throws: TestError.self) { try FileDescriptorLimit(of: process.pid, more: 1) }
        }
    }

    @Test("the limit leaves exactly the given number of free descriptors below it")
    func numbers() {
        #expect(FileDescriptorLimit.limit(open: [0, 1, 2], more: 0) == 3)
        #expect(FileDescriptorLimit.limit(open: [0, 1, 2, 9], more: 0) == 3)
        #expect(FileDescriptorLimit.limit(open: [0, 1, 2, 4], more: 1) == 5)
        #expect(FileDescriptorLimit.limit(open: [0, 1, 2, 4], more: 2) == 6)
        #expect(FileDescriptorLimit.limit(open: [], more: 0) == 0)
        #expect(FileDescriptorLimit.limit(open: [1], more: 1) == 2)
        #expect(
            FileDescriptorLimit.limits("Max open files            1024                 unlimited            files\n")?.hard
                == "unlimited")
        #expect(FileDescriptorLimit.limits("Max processes 1 2\n") == nil)
    }
}
