import CSystemd
import Glibc

/// systemd's journal, written to in its native protocol, which supports structured fields.
package enum Journal {
    /// Whether standard error is connected to the journal, which is how a service is told to log there (systemd.exec(5),
    /// `$JOURNAL_STREAM`). False after a redirection, although the variable is still set.
    package static var isStandardError: Bool {
        Self.isJournal(descriptor: STDERR_FILENO, stream: getenv("JOURNAL_STREAM").map { String(cString: $0) })
    }

    /// - Parameter stream: `device:inode` of the journal's socket.
    static func isJournal(descriptor: CInt, stream: String?) -> Bool {
        var status = stat()
        guard let stream, fstat(descriptor, &status) == 0 else { return false }
        return stream == "\(status.st_dev):\(status.st_ino)"
    }

    /// Sends an entry to journald. If journald is not running, libsystemd drops the entry silently. May block while journald is
    /// busy; use a ``JournalWriter`` where that matters.
    package static func send(_ entry: JournalEntry) throws(SystemdError) {
        let assignments = entry.assignments.map { Array($0.utf8) }
        var bytes = assignments.flatMap { $0 }
        let result = bytes.withUnsafeMutableBytes { memory in
            var parts: [iovec] = []
            var start = 0
            for assignment in assignments {
                parts.append(iovec(iov_base: memory.baseAddress?.advanced(by: start), iov_len: assignment.count))
                start += assignment.count
            }
            return sd_journal_sendv(parts, CInt(parts.count))
        }
        _ = try checked("sd_journal_sendv", result)
    }
}
