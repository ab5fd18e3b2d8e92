import Foundation

#if canImport(Glibc)
import Glibc
#endif

/// Identifies a run in the environment of every program that it starts. Descendants inherit the mark, so a sweep also finds
/// processes that the run never knew of, such as a daemon's successor.
package struct RunMark: Sendable, Hashable, Codable {
    /// The name of the environment variable.
    package static let variable = "GOTUNNEL_CHAOS_RUN"

    let pid: pid_t
    /// From `ProcessTable.startTime`.
    let start: UInt64
    /// A pid means nothing outside its PID namespace.
    let pidNamespace: String

    /// The mark of this process.
    package static let own = RunMark(
        pid: getpid(), start: ProcessTable.startTime(of: getpid()) ?? 0, pidNamespace: Self.pidNamespace)

    private static let pidNamespace: String = {
        let link = (try? FileManager.default.destinationOfSymbolicLink(atPath: "/proc/self/ns/pid")) ?? ""
        return String(link.filter(\.isNumber))
    }()

    package var text: String { "\(self.pid)-\(self.start)-\(self.pidNamespace)" }

    init(pid: pid_t, start: UInt64, pidNamespace: String) {
        self.pid = pid
        self.start = start
        self.pidNamespace = pidNamespace
    }

    /// Nil if `text` is malformed.
    package init?(_ text: String) {
        let parts = text.split(separator: "-", omittingEmptySubsequences: false)
        guard parts.count == 3, let pid = pid_t(parts[0]), let start = UInt64(parts[1]), parts[2].allSatisfy(\.isNumber)
        else { return nil }
        self.init(pid: pid, start: start, pidNamespace: String(parts[2]))
    }

    /// True only if the run is certainly dead.
    var isOver: Bool { self.pidNamespace == Self.pidNamespace && !ProcessTable.isRunning(self.pid, since: self.start) }
}
