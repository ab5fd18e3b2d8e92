import Foundation
import Synchronization

#if canImport(Glibc)
import Glibc
#endif

/// A write-ahead journal of the resources that a run creates, so that the next run can remove them if this one is killed.
///
/// The file is `/run/gotunnel-chaos/PID.leftovers` for root and in `$XDG_RUNTIME_DIR` for other users. It stays locked while
/// the run is alive, which keeps other runs from sweeping it.
package final class Leftovers: Sendable {
    private struct State: Sendable {
        /// Nil after `end()`.
        var file: CInt?
        var resources: [Leftover] = []
    }

    private let path: String
    private let state: Mutex<State>

    /// Cleans up after dead runs, then opens a new journal. A process may have several.
    package static func begin(in folder: String = LeftoverNotes.folder) throws -> Leftovers {
        try self.makeFolder(folder)
        LeftoverSweep(folder).sweep()
        return try Leftovers(folder)
    }

    private static let count = Atomic<Int>(0)

    private init(_ folder: String) throws {
        let number = Self.count.add(1, ordering: .relaxed).newValue
        let name = "\(getpid())\(number == 1 ? "" : "-\(number)")"
        self.path = "\(folder)/\(name).leftovers"
        // Renamed only once it is locked, because an unlocked journal counts as abandoned.
        let temporary = "\(folder)/\(name).new"
        let file = open(temporary, O_WRONLY | O_CREAT | O_TRUNC | O_APPEND | O_CLOEXEC | O_NOFOLLOW, 0o600)
        guard file >= 0, flock(file, LOCK_EX | LOCK_NB) == 0, rename(temporary, self.path) == 0 else {
            let reason = String(cString: strerror(errno))
            if file >= 0 { close(file) }
            throw TestError("cannot write \(temporary): \(reason)")
        }
        self.state = Mutex(State(file: file))
    }

    /// Records a resource. Call this before creating it.
    package func note(_ resource: Leftover) throws {
        try self.state.withLock { state in
            guard let file = state.file else { throw TestError("the run has already ended") }
            let line = try LeftoverNotes.line(.made(resource))
            guard write(file, line, line.count) == line.count else {
                throw TestError("cannot write \(self.path): \(String(cString: strerror(errno)))")
            }
            state.resources.append(resource)
        }
    }

    /// Records that the run has removed a resource, whose name others may now reuse.
    package func forget(_ resource: Leftover) {
        self.state.withLock { state in
            guard let file = state.file, let index = state.resources.lastIndex(of: resource) else { return }
            state.resources.remove(at: index)
            guard let line = try? LeftoverNotes.line(.gone(resource)) else { return }
            _ = write(file, line, line.count)
        }
    }

    /// Removes the remaining resources and the journal.
    package func end() {
        let resources = self.state.withLock { state in state.file == nil ? nil : state.resources }
        guard let resources else { return }
        LeftoverSweep.remove(resources)
        self.state.withLock { state in
            guard let file = state.file else { return }
            unlink(self.path)
            close(file)
            state.file = nil
        }
    }

    /// Creates a private directory. Rejects one that others can write to, since its journals say what to kill and delete.
    static func makeFolder(_ path: String) throws {
        try? FileManager.default.createDirectory(
            atPath: path, withIntermediateDirectories: true, attributes: [.posixPermissions: 0o700])
        var status = stat()
        guard lstat(path, &status) == 0 else { throw TestError("cannot create \(path): \(String(cString: strerror(errno)))") }
        guard status.st_mode & S_IFMT == S_IFDIR, status.st_uid == geteuid(), status.st_mode & 0o022 == 0 else {
            throw TestError("\(path) must be a directory that this user owns and no other can write to: remove it")
        }
    }
}
