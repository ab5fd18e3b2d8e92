import Glibc
import Provisioning
import StateFiles
import Support

/// A directory of dated backups. Several controllers and clusters can share one, because each counts only its own files.
package struct BackupDirectory {
    private let path: String
    private let prefix: String
    private let name: String

    package init(_ path: String, for backup: ClusterBackup) {
        let cluster: Substring = (backup.state.cluster?.description ?? "").prefix(8)
        self.path = path.hasSuffix("/") ? String(path.dropLast()) : path
        self.prefix = "gotunnel-\(backup.controller)-\(cluster)-"
        // Some file systems forbid colons.
        self.name = self.prefix + backup.time.description.filter { $0 != ":" } + ".backup"
    }

    package static func exists(_ path: String) -> Bool {
        var status = stat()
        return stat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFDIR
    }

    /// The path for this backup.
    package var file: String { "\(self.path)/\(self.name)" }

    /// Creates no parent directory, because a missing one more likely means a typing error or a volume that is not mounted.
    package func create() throws(SetupError) {
        guard !Self.exists(self.path + "/"), mkdir(self.path, 0o700) != 0 else { return }
        let code: Int32 = errno
        if code == EEXIST { throw SetupError(.usage, "\(self.path) is not a directory; name one for --keep") }
        guard code == ENOENT else { throw ControllerFiles.failure("create", self.path) }
        let hint: String = StateFile.creationHint(for: code, in: ControllerFiles.parent(of: self.path))
        throw SetupError(.unavailable, "cannot create \(self.path): No such file or directory; \(hint)")
    }

    /// Deletes the backups beyond `count`, but never this one: first the damaged ones, then those that a wrong clock has dated
    /// after this one, then the oldest. Returns their paths.
    package func prune(keeping count: Int) throws(SetupError) -> [String] {
        let earlier: [String] = try FileCollector.names(in: self.path + "/").filter { name in
            guard name != self.name, name.hasPrefix(self.prefix) else { return false }
            return name.dropFirst(self.prefix.count).wholeMatch(of: /\d{4}-\d\d-\d\dT[\d.]+Z\.backup/) != nil
        }
        guard earlier.count >= count else { return [] }
        let ranked: [(worth: Worth, name: String)] = earlier.map { (self.worth(of: $0), $0) }.sorted(by: <)
        let surplus: [String] = ranked.dropLast(count - 1).map { "\(self.path)/\($0.name)" }
        for path in surplus where unlink(path) != 0 && errno != ENOENT { throw ControllerFiles.failure("delete", path) }
        return surplus
    }

    private enum Worth: Comparable { case damaged, fromTheFuture, good }

    private func worth(of name: String) -> Worth {
        // A file that cannot be read at the moment may well be good.
        let file: StateFile? = try? StateFile.read("\(self.path)/\(name)", as: .open, maximumSize: ClusterBackup.sizeLimit)
        if let file, ClusterBackup.isDamaged(file.bytes) { return .damaged }
        return name > self.name ? .fromTheFuture : .good
    }
}
