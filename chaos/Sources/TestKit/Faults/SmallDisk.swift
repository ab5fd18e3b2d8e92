import Foundation
import Synchronization

#if canImport(Glibc)
import Glibc
#endif

/// A small tmpfs that can be filled up. Needs root.
package final class SmallDisk: Sendable {
    package let path: String
    private let leftovers: Leftovers?
    private let mount: Leftover
    private let filler: String
    private let state = Mutex(State())

    private struct State {
        var isUnmounted = false
        /// Calls of `fill` without a matching `free`.
        var fills = 0
        var isToppedUp = false
    }

    private static let count = Atomic<Int>(0)

    /// - Parameters:
    ///   - path: the mount point, created if necessary. The tmpfs takes over its owner and mode.
    ///   - bytes: rounded up to whole pages.
    package init(at path: String, bytes: Int, leftovers: Leftovers? = nil) throws {
        guard bytes >= 65_536 else { throw TestError("a disk of \(bytes) bytes is too small: 65536 at least") }
        guard geteuid() == 0 else { throw TestError("a small disk at \(path) needs root", isUnsupported: true) }
        let source = "gotunnel-chaos-\(getpid())-\(Self.count.add(1, ordering: .relaxed).newValue)"
        // The canonical path, as the mount table has it.
        let place = URL(filePath: path).standardizedFileURL.resolvingSymlinksInPath().path(percentEncoded: false)
        self.path = place.count > 1 && place.hasSuffix("/") ? String(place.dropLast()) : place
        self.mount = .mount(self.path, source: source)
        self.leftovers = leftovers
        self.filler = "\(self.path)/filler"
        try FileManager.default.createDirectory(
            atPath: self.path, withIntermediateDirectories: true, attributes: [.posixPermissions: 0o700])
        var status = stat()
        guard stat(self.path, &status) == 0 else { throw TestError("\(path): \(String(cString: strerror(errno)))") }
        let mode = String(status.st_mode & 0o7777, radix: 8)
        try leftovers?.note(self.mount)
        try Command.run([
            "mount", "-t", "tmpfs", "-o", "size=\(bytes),mode=\(mode),uid=\(status.st_uid),gid=\(status.st_gid)", source,
            self.path,
        ])
    }

    /// Keeps the disk full, also when others free space, until the matching `free`. A file can still grow within its last page.
    package func fill() throws {
        try self.state.withLock { state in
            guard !state.isUnmounted else { throw TestError("\(self.path) is no longer mounted") }
            try self.topUp()
            state.fills += 1
            guard !state.isToppedUp else { return }
            state.isToppedUp = true
            Thread.detachNewThread { [self] in self.keepFull() }
        }
    }

    private func keepFull() {
        while true {
            usleep(50_000)
            let continues = self.state.withLock { state in
                if state.fills > 0, !state.isUnmounted { try? self.topUp() } else { state.isToppedUp = false }
                return state.isToppedUp
            }
            if !continues { return }
        }
    }

    private func topUp() throws {
        let file = open(self.filler, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o600)
        guard file >= 0 else {
            // Out of inodes.
            if errno == ENOSPC { return }
            throw TestError("\(self.filler) cannot be written: \(String(cString: strerror(errno)))")
        }
        defer { close(file) }
        for size in [65_536, 4_096, 1] {
            let block = [UInt8](repeating: 0, count: size)
            while write(file, block, size) > 0 {}
            guard errno == ENOSPC else { throw TestError("\(self.filler): \(String(cString: strerror(errno)))") }
        }
    }

    /// Undoes one `fill`.
    package func free() {
        self.state.withLock { state in
            state.fills = max(0, state.fills - 1)
            if state.fills == 0, !state.isUnmounted { unlink(self.filler) }
        }
    }

    /// Deletes all files, like a replaced disk. A disk that is being kept full is refilled.
    package func empty() {
        self.state.withLock { state in
            guard !state.isUnmounted else { return }
            for name in (try? FileManager.default.contentsOfDirectory(atPath: self.path)) ?? [] {
                try? FileManager.default.removeItem(atPath: "\(self.path)/\(name)")
            }
            if state.fills > 0 { try? self.topUp() }
        }
    }

    package func setReadOnly(_ isReadOnly: Bool) throws {
        try Command.run(["mount", "-o", "remount,\(isReadOnly ? "ro" : "rw")", self.path])
    }

    /// Unmounts it. Files that are open stay usable.
    package func remove() {
        self.state.withLock { state in
            guard !state.isUnmounted else { return }
            state.isUnmounted = true
            if LeftoverSweep.remove([self.mount]) { self.leftovers?.forget(self.mount) }
        }
    }
}
