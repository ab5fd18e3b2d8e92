import Glibc
import StateFiles

/// The file system of a state directory.
package struct StateDisk: Sendable {
    package var freeBytes: Int
    package var isReadOnly: Bool

    package init(freeBytes: Int, isReadOnly: Bool = false) {
        self.freeBytes = freeBytes
        self.isReadOnly = isReadOnly
    }

    /// Nil if the directory is missing, or its file system has no size.
    package init?(_ directory: String) {
        var disk = statvfs()
        guard statvfs(directory, &disk) == 0, disk.f_blocks > 0 else { return nil }
        self.init(freeBytes: Int(clamping: disk.f_bavail &* disk.f_frsize), isReadOnly: StateFile.isReadOnly(directory))
    }
}
