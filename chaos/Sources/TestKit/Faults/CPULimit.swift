import Foundation
import Synchronization

#if canImport(Glibc)
import Glibc
#endif

/// Limits a process and its descendants to a share of one CPU: with a cgroup if this user may create one, otherwise with
/// SIGSTOP and SIGCONT. If several apply to one process, the latest holds.
package final class CPULimit: Sendable {
    package enum Method: String, Sendable { case cgroup, signals }

    package let method: Method
    private let throttle: any Throttle

    /// - Parameters:
    ///   - share: 1 is a whole CPU.
    ///   - method: by default the best one available.
    package init(of pid: pid_t, share: Double, leftovers: Leftovers? = nil, method: Method? = nil) throws {
        guard share > 0, share <= 1 else { throw TestError("a CPU share must be above 0 and at most 1, not \(share)") }
        guard let start = ProcessTable.startTime(of: pid) else { throw TestError("there is no process \(pid)") }
        if method != .signals, let throttle = try CgroupThrottle(of: pid, share: share, leftovers) {
            (self.method, self.throttle) = (.cgroup, throttle)
        } else if method != .cgroup {
            (self.method, self.throttle) = (.signals, try SignalThrottle(of: pid, start, share: share, leftovers))
        } else {
            throw TestError("this user cannot create a CPU cgroup", isUnsupported: true)
        }
    }

    /// Lifts the limit. Safe to call after the process has exited.
    package func end() { self.throttle.end() }
}

private protocol Throttle: Sendable {
    func end()
}

/// Moves the process to a new cgroup. Under cgroups v2 it limits the current group instead if that holds no other processes,
/// because systemd tracks a service by its cgroup and would lose a process that is moved.
private final class CgroupThrottle: Throttle {
    private let hierarchy: ControlGroup.Hierarchy
    private let leftovers: Leftovers?
    private let change: Change

    private enum Change: Sendable {
        case moved(to: String, from: String)
        case limited(file: String, was: String)
    }

    private static let count = Atomic<Int>(0)

    /// Nil if cgroups cannot be used.
    init?(of pid: pid_t, share: Double, _ leftovers: Leftovers?) throws {
        guard let hierarchy = ControlGroup.cpu(), let own = ControlGroup.group(of: pid, in: hierarchy) else { return nil }
        (self.hierarchy, self.leftovers) = (hierarchy, leftovers)
        let limit = ControlGroup.limit(share, hierarchy.version)
        if let was = Self.unsetLimit(of: own, pid, hierarchy) {
            let file = "\(own)/cpu.max"
            try leftovers?.note(.setting(file, was: was))
            self.change = .limited(file: file, was: was)
            guard ControlGroup.write(limit[0].text, to: file) else { return nil }
            return
        }
        let number = Self.count.add(1, ordering: .relaxed).newValue
        let path = "\(hierarchy.path)/gotunnel-chaos-\(getpid())-\(number)"
        self.change = .moved(to: path, from: own)
        if hierarchy.version == .two { _ = ControlGroup.write("+cpu", to: "\(hierarchy.path)/cgroup.subtree_control") }
        try leftovers?.note(.cgroup(path))
        guard mkdir(path, 0o755) == 0, limit.allSatisfy({ ControlGroup.write($0.text, to: "\(path)/\($0.file)") }) else {
            LeftoverSweep.remove([.cgroup(path)])
            leftovers?.forget(.cgroup(path))
            return nil
        }
        // Twice, because a child may be forked between the listing and the move of its parent.
        for _ in 1...2 { ControlGroup.move(ProcessTable.family(of: pid), to: path) }
    }

    /// The content of `cpu.max` if this v2 group is unlimited and holds only the process and its descendants.
    private static func unsetLimit(of group: String, _ pid: pid_t, _ hierarchy: ControlGroup.Hierarchy) -> String? {
        guard hierarchy.version == .two, group != hierarchy.path,
            let was = try? String(contentsOfFile: "\(group)/cpu.max", encoding: .utf8), was.hasPrefix("max"),
            Set(ControlGroup.members(group)).isSubset(of: ProcessTable.family(of: pid))
        else { return nil }
        return was
    }

    func end() {
        switch self.change {
        case .limited(let file, let was):
            _ = ControlGroup.write(was, to: file)
            self.leftovers?.forget(.setting(file, was: was))
        case .moved(let path, let from):
            let members = ControlGroup.members(path)
            // The previous group may have belonged to another limit that has since ended.
            if ControlGroup.move(members, to: from) < members.count {
                ControlGroup.move(ControlGroup.members(path), to: self.hierarchy.path)
            }
            if LeftoverSweep.remove([.cgroup(path)]) { self.leftovers?.forget(.cgroup(path)) }
        }
    }
}

/// Samples the CPU time every 4 ms and keeps the process stopped while it is over its share. This may resume a process that
/// other code has stopped.
private final class SignalThrottle: Throttle {
    private let leftovers: Leftovers?
    private let root: Leftover
    private let isOver = Atomic<Bool>(false)
    private let done = DispatchSemaphore(value: 0)

    private static let tick: Double = 0.004

    init(of pid: pid_t, _ start: UInt64, share: Double, _ leftovers: Leftovers?) throws {
        self.leftovers = leftovers
        self.root = .stopped(pid, start: start)
        guard kill(pid, 0) == 0 else { throw TestError("process \(pid) belongs to another user", isUnsupported: true) }
        try leftovers?.note(self.root)
        Thread.detachNewThread { [self] in
            self.throttle(pid, start, share)
            self.done.signal()
        }
    }

    func end() {
        guard !self.isOver.exchange(true, ordering: .relaxed) else { return }
        self.done.wait()
        self.leftovers?.forget(self.root)
    }

    private func throttle(_ pid: pid_t, _ start: UInt64, _ share: Double) {
        var family: [pid_t] = []
        var (used, credit, round, isStopped) = ([pid_t: Double](), 0.0, 0, false)
        var before = DispatchTime.now().uptimeNanoseconds
        while !self.isOver.load(ordering: .relaxed), ProcessTable.isRunning(pid, since: start) {
            // Descendants rarely change, and listing them is the most expensive step.
            if round % 25 == 0 { family = ProcessTable.family(of: pid) }
            round += 1
            let now = DispatchTime.now().uptimeNanoseconds
            credit += share * Double(now - before) / 1e9
            before = now
            for member in family {
                let seconds = Self.cpuTime(member) ?? 0
                credit -= max(0, seconds - (used[member] ?? seconds))
                used[member] = seconds
            }
            // Unused time does not accumulate.
            credit = min(credit, share * 0.02)
            let isOverBudget = credit < 0
            if isOverBudget || isStopped { for member in family { kill(member, isOverBudget ? SIGSTOP : SIGCONT) } }
            isStopped = isOverBudget
            usleep(UInt32(Self.tick * 1e6))
        }
        if isStopped { for member in ProcessTable.family(of: pid) { kill(member, SIGCONT) } }
    }

    /// In seconds, for all threads of the process.
    private static func cpuTime(_ pid: pid_t) -> Double? {
        var (clock, time) = (clockid_t(), timespec())
        guard clock_getcpuclockid(pid, &clock) == 0, clock_gettime(clock, &time) == 0 else { return nil }
        return Double(time.tv_sec) + Double(time.tv_nsec) / 1e9
    }
}
