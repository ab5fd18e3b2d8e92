import Foundation

/// Reads `/proc`; see proc_pid_stat(5). Results are nil if the process does not exist or may not be inspected.
package enum ProcessTable {
    /// In clock ticks since boot. Pids are reused, but a pid with its start time identifies one process.
    package static func startTime(of pid: pid_t) -> UInt64? { self.field(22, of: pid).flatMap { UInt64($0) } }

    /// Whether the process with this pid and start time exists and is not a zombie.
    package static func isRunning(_ pid: pid_t, since start: UInt64) -> Bool {
        guard let state = self.field(3, of: pid), self.startTime(of: pid) == start else { return false }
        return state != "Z" && state != "X"
    }

    /// The id of its process group.
    package static func group(of pid: pid_t) -> pid_t? { self.field(5, of: pid).flatMap { pid_t($0) } }

    /// User plus system time.
    package static func cpuSeconds(of pid: pid_t) -> Double? {
        let ticks = [14, 15].compactMap { self.field($0, of: pid).flatMap { Double($0) } }
        return ticks.count == 2 ? (ticks[0] + ticks[1]) / Double(sysconf(Int32(_SC_CLK_TCK))) : nil
    }

    package static func residentBytes(of pid: pid_t) -> Int? {
        let fields = self.read("statm", of: pid).split(separator: " ")
        return fields.count > 1 ? Int(fields[1]).map { $0 * Int(getpagesize()) } : nil
    }

    /// The numbers of its open file descriptors.
    package static func descriptors(of pid: pid_t) -> Set<Int>? {
        (try? FileManager.default.contentsOfDirectory(atPath: "/proc/\(pid)/fd")).map { Set($0.compactMap { Int($0) }) }
    }

    /// All pids, ascending.
    package static func all() -> [pid_t] {
        ((try? FileManager.default.contentsOfDirectory(atPath: "/proc")) ?? []).compactMap { pid_t($0) }.sorted()
    }

    /// A process followed by all its descendants; empty if it does not exist.
    package static func family(of pid: pid_t) -> [pid_t] {
        let children = Dictionary(grouping: self.all()) { self.field(4, of: $0).flatMap { pid_t($0) } }
        guard self.startTime(of: pid) != nil else { return [] }
        var family = [pid]
        var next = 0
        while next < family.count {
            family += children[family[next]] ?? []
            next += 1
        }
        return family
    }

    /// A variable of the environment that the process was started with.
    package static func variable(_ name: String, of pid: pid_t) -> String? {
        guard let data = FileManager.default.contents(atPath: "/proc/\(pid)/environ") else { return nil }
        let start = Array("\(name)=".utf8)
        let entry = data.split(separator: 0).first { $0.starts(with: start) }
        return entry.map { String(decoding: $0.dropFirst(start.count), as: UTF8.self) }
    }

    private static func read(_ file: String, of pid: pid_t) -> String {
        (try? String(contentsOfFile: "/proc/\(pid)/\(file)", encoding: .utf8)) ?? ""
    }

    /// - Parameter number: as the manual page counts, from 1.
    private static func field(_ number: Int, of pid: pid_t) -> Substring? {
        self.fields(stat: self.read("stat", of: pid))?.dropFirst(number - 3).first
    }

    /// The fields from the third on. The second is the command name in parentheses and may contain any character.
    static func fields(stat text: String) -> [Substring]? {
        guard let end = text.lastIndex(of: ")") else { return nil }
        return text[text.index(after: end)...].split(whereSeparator: { $0 == " " || $0 == "\n" })
    }
}
