import Foundation

#if canImport(Glibc)
import Glibc
#endif

/// Cleans up after dead runs: the resources in their journals and the processes that carry their `RunMark`.
package struct LeftoverSweep: Sendable {
    private let folder: String

    package init(_ folder: String = LeftoverNotes.folder) { self.folder = folder }

    /// A journal whose resources cannot all be removed stays for the next sweep.
    package func sweep() {
        Self.killMarked()
        let names = (try? FileManager.default.contentsOfDirectory(atPath: self.folder)) ?? []
        for name in names.sorted() {
            if name.hasSuffix(".leftovers") { self.sweepJournal("\(self.folder)/\(name)") }
        }
        // The run died before it locked its journal, so it created nothing.
        for name in names where name.hasSuffix(".new") && !Self.isAlive(name) { unlink("\(self.folder)/\(name)") }
    }

    private static func isAlive(_ name: String) -> Bool {
        guard let pid = pid_t(name.prefix { $0.isNumber }) else { return false }
        return kill(pid, 0) == 0 || errno == EPERM
    }

    private func sweepJournal(_ path: String) {
        let file = open(path, O_RDWR | O_CLOEXEC | O_NOFOLLOW)
        guard file >= 0 else { return }
        defer { close(file) }
        // A locked journal belongs to a live run or to another sweep. The inode check detects one that was just unlinked.
        var (held, named) = (stat(), stat())
        guard flock(file, LOCK_EX | LOCK_NB) == 0, fstat(file, &held) == 0, stat(path, &named) == 0, held.st_ino == named.st_ino,
            let data = FileManager.default.contents(atPath: path)
        else { return }
        if Self.remove(LeftoverNotes.resources(data)) { unlink(path) }
    }

    /// Kills every process that carries the mark of a dead run.
    static func killMarked() {
        for pid in ProcessTable.all() where pid != getpid() {
            guard let start = ProcessTable.startTime(of: pid),
                let mark = ProcessTable.variable(RunMark.variable, of: pid).flatMap({ RunMark($0) }), mark.isOver
            else { continue }
            Self.killProcess(pid, start)
        }
    }

    /// - Returns: whether all of them are gone.
    @discardableResult
    static func remove(_ resources: [Leftover]) -> Bool {
        // Newest first within each rank, since mounts and directories may be nested.
        let ordered = resources.reversed().enumerated().sorted {
            ($0.element.removalOrder, $0.offset) < ($1.element.removalOrder, $1.offset)
        }
        return ordered.map { self.remove($0.element) }.allSatisfy { $0 }
    }

    private static func remove(_ resource: Leftover) -> Bool {
        switch resource {
        case .group(let pid, let start): return self.killGroup(pid, start)
        case .stopped(let pid, let start):
            if ProcessTable.isRunning(pid, since: start) { kill(pid, SIGCONT) }
            return true
        case .namespace(let name): return self.removeNamespace(name)
        case .mount(let path, let source): return self.unmount(path, source)
        case .cgroup(let path): return self.removeCgroup(path)
        case .setting(let path, let was):
            try? Data(was.utf8).write(to: URL(filePath: path))
            return true
        case .folder(let path):
            guard self.isSafeToDelete(path) else { return true }
            try? FileManager.default.removeItem(atPath: path)
            return !FileManager.default.fileExists(atPath: path)
        case .socket(let path):
            var status = stat()
            if lstat(path, &status) == 0, status.st_mode & S_IFMT == S_IFSOCK { unlink(path) }
            return true
        }
    }

    /// Keeps a damaged journal from deleting `/` or a top-level directory.
    static func isSafeToDelete(_ path: String) -> Bool { path.split(separator: "/").count > 1 && !path.contains("..") }

    // MARK: Processes

    /// Kills a process and waits up to a second for it to exit.
    @discardableResult
    private static func killProcess(_ pid: pid_t, _ start: UInt64) -> Bool {
        guard ProcessTable.isRunning(pid, since: start) else { return true }
        kill(pid, SIGKILL)
        return self.wait { !ProcessTable.isRunning(pid, since: start) }
    }

    private static func killGroup(_ pid: pid_t, _ start: UInt64) -> Bool {
        guard ProcessTable.isRunning(pid, since: start), ProcessTable.group(of: pid) == pid else { return true }
        kill(-pid, SIGKILL)
        return self.wait { !ProcessTable.isRunning(pid, since: start) }
    }

    private static func killAll(_ pids: [pid_t]) {
        for pid in pids where pid != getpid() { if let start = ProcessTable.startTime(of: pid) { self.killProcess(pid, start) } }
    }

    private static func wait(_ isDone: () -> Bool) -> Bool {
        for _ in 0..<200 {
            if isDone() { return true }
            usleep(5_000)
        }
        return isDone()
    }

    // MARK: Kernel resources

    private static func removeNamespace(_ name: String) -> Bool {
        let path = "/run/netns/\(name)"
        guard FileManager.default.fileExists(atPath: path) else { return true }
        let inside = (try? Command.run(["ip", "netns", "pids", name])) ?? ""
        self.killAll(inside.split(separator: "\n").compactMap { pid_t($0) })
        _ = try? Command.run(["ip", "netns", "del", name])
        // `ip netns add` was interrupted before it mounted the namespace.
        if FileManager.default.fileExists(atPath: path) { unlink(path) }
        return !FileManager.default.fileExists(atPath: path)
    }

    private static func unmount(_ path: String, _ source: String) -> Bool {
        while Mounts.now().contains(where: { $0.path == path && $0.source == source }) {
            // A lazy unmount succeeds even while files are open.
            guard (try? Command.run(["umount", "--lazy", path])) != nil else { return false }
        }
        return true
    }

    /// The run's own processes are dead by now. Any others continue without the limit.
    private static func removeCgroup(_ path: String) -> Bool {
        guard FileManager.default.fileExists(atPath: path) else { return true }
        ControlGroup.move(ControlGroup.members(path), to: (path as NSString).deletingLastPathComponent)
        return self.wait { rmdir(path) == 0 || errno == ENOENT }
    }
}
