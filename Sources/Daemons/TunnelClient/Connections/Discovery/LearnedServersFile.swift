import Dispatch
import FoundationEssentials
import Identity
import Logging
import Settings
import Synchronization

/// Caches announced servers in the state directory, so that a restarted client whose configured servers are all gone still
/// finds the others. Errors are never fatal.
final class LearnedServersFile: Sendable {
    /// The largest file written, in bytes; less than what `StateFile` reads.
    static let maximumSize = 192 * 1_024

    let path: String
    /// What is still to be written; nil when nothing is.
    private let pending = Mutex<[LearnedServers]?>(nil)
    private let queue = DispatchQueue(label: "gotunnel.learned-servers")

    /// The file `servers.json` of a state directory.
    init(directory: String) { self.path = "\(directory)/servers.json" }

    /// - Returns: no entries and no problem if the file does not exist; a problem is one line.
    func load() -> (learned: [LearnedServers], problem: String?) {
        do throws(IdentityProblem) {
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
    func write(_ learned: [LearnedServers]) throws(IdentityProblem) {
        try StateFile.write(LearnedServersDocument.encode(learned, maximumSize: Self.maximumSize), to: self.path, mode: 0o600)
    }

    /// Writes on a background queue, so that the caller never blocks on the disk. Pending saves are coalesced.
    func save(_ learned: [LearnedServers], logger: Logger) {
        let isScheduled = self.pending.withLock { pending in
            defer { pending = learned }
            return pending != nil
        }
        guard !isScheduled else { return }
        self.queue.async {
            let latest = self.pending.withLock { pending in
                defer { pending = nil }
                return pending
            }
            guard let latest else { return }
            do throws(IdentityProblem) {
                try self.write(latest)
            } catch {
                logger.warning("cannot save the learned servers", metadata: ["reason": "\(error)"])
            }
        }
    }

    /// Blocks until pending saves are written.
    func waitUntilSaved() { self.queue.sync {} }
}
