import Daemon
import FoundationEssentials
import Logging
import Settings
import StateFiles

/// Caches announced servers in the state directory, so that a restarted client whose configured servers are all gone still
/// finds the others. Errors are never fatal.
struct LearnedServersFile: Sendable {
    /// The largest file written, in bytes; less than what `StateFile` reads.
    static let maximumSize = 192 * 1_024

    let path: String

    /// The file `servers.json` of a state directory.
    init(directory: String) { self.path = "\(directory)/servers.json" }

    /// - Returns: no entries and no problem if the file does not exist; a problem is one line.
    func load() -> (learned: [LearnedServers], problem: String?) {
        do throws(StateProblem) {
            // No permission check: it holds no secrets, and tampering can only cause useless dials.
            guard let file = try StateFile.read(self.path, as: .open) else { return ([], nil) }
            switch LearnedServersDocument.decode(file.bytes) {
            case .success(let learned): return (learned, nil)
            case .failure(let error):
                return ([], "\(self.path) \(error.problem): starting with the configured servers alone; it will be replaced")
            }
        } catch {
            return ([], "\(error); starting with the configured servers alone")
        }
    }

    /// Replaces the file atomically. Entries that do not fit are dropped, least recently heard first.
    func write(_ learned: [LearnedServers]) throws(StateProblem) {
        try StateFile.write(LearnedServersDocument.encode(learned, maximumSize: Self.maximumSize), to: self.path, mode: 0o600)
    }
}

/// Keeps a `LearnedServersFile` up to date, so that no event loop waits for the disk.
struct LearnedServersWriter: Sendable {
    let file: LearnedServersFile

    private let latest = Live<[LearnedServers]>([])
    private let writer: StateWriter

    init(_ file: LearnedServersFile, logger: Logger) {
        self.file = file
        self.writer = StateWriter("the learned servers", logger: logger) { [latest] in try file.write(latest.current) }
    }

    func save(_ learned: [LearnedServers]) {
        self.latest.replace(with: learned)
        self.writer.schedule()
    }

    /// - Parameter limit: in seconds; nil waits for the write.
    func close(within limit: Double?) async { await self.writer.close(within: limit) }
}
