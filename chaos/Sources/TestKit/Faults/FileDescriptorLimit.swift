import Foundation
import Synchronization

#if canImport(Glibc)
import Glibc
#endif

/// Lowers the soft RLIMIT_NOFILE of a running process. If several apply to one process the lowest holds, and ending the last
/// restores the original limit.
package final class FileDescriptorLimit: Sendable {
    private struct Process: Hashable {
        var pid: pid_t
        var start: UInt64
    }

    private struct Limits {
        var original: Int
        var hard: String
        /// The active limits by number.
        var set: [Int: Int] = [:]
    }

    private static let all = Mutex<(count: Int, of: [Process: Limits])>((0, [:]))

    private let process: Process
    private let number: Int

    /// - Parameter more: how many more file descriptors the process may open.
    package init(of pid: pid_t, more: Int) throws {
        guard more >= 0 else { throw TestError("the number of spare file descriptors cannot be \(more)") }
        guard let start = ProcessTable.startTime(of: pid), let open = ProcessTable.descriptors(of: pid),
            let text = try? String(contentsOfFile: "/proc/\(pid)/limits", encoding: .utf8), let own = Self.limits(text)
        else { throw TestError("cannot list the file descriptors of process \(pid): it has exited or belongs to another user") }
        let process = Process(pid: pid, start: start)
        let limit = min(Self.limit(open: open, more: more), own.soft)
        self.process = process
        self.number = try Self.all.withLock { all in
            var limits = all.of[process] ?? Limits(original: own.soft, hard: own.hard)
            all.count += 1
            limits.set[all.count] = limit
            try Self.set(process, limits)
            all.of[process] = limits
            return all.count
        }
    }

    /// Lifts the limit. Safe to call after the process has exited.
    package func end() {
        Self.all.withLock { all in
            guard var limits = all.of[self.process], limits.set.removeValue(forKey: self.number) != nil else { return }
            all.of[self.process] = limits.set.isEmpty ? nil : limits
            try? Self.set(self.process, limits)
        }
    }

    private static func set(_ process: Process, _ limits: Limits) throws {
        guard ProcessTable.isRunning(process.pid, since: process.start) else { return }
        let soft = limits.set.values.min() ?? limits.original
        try Command.run(["prlimit", "--pid", "\(process.pid)", "--nofile=\(soft):\(limits.hard)"])
    }

    /// The limit that leaves exactly `more` free descriptors. It bounds their numbers, not their count, so gaps matter.
    static func limit(open: Set<Int>, more: Int) -> Int {
        var (limit, free) = (0, 0)
        while free < more || open.contains(limit) {
            if !open.contains(limit) { free += 1 }
            limit += 1
        }
        return limit
    }

    /// Parses `/proc/PID/limits`. The hard limit may be `unlimited`.
    static func limits(_ text: String) -> (soft: Int, hard: String)? {
        let name = "Max open files"
        guard let line = text.split(separator: "\n").first(where: { $0.hasPrefix(name) }) else { return nil }
        let fields = line.dropFirst(name.count).split(separator: " ")
        guard fields.count > 1, let soft = Int(fields[0]) else { return nil }
        return (soft, String(fields[1]))
    }
}
