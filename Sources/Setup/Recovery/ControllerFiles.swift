import FoundationEssentials
import Glibc
import Provisioning
import Settings
import StateFiles

/// Plans the writing of a backup's files, other than those of the state directory. Planning only reads.
struct ControllerFiles {
    private(set) var steps: [Step] = []
    /// Where the machine will differ from the controller that was backed up.
    private(set) var warnings: [String] = []
    /// What the operator has to agree to.
    private(set) var consequences: [String] = []
    /// The files that the steps add.
    private(set) var created: [String] = []
    /// The files that the steps move to `RestoreJournal.savedPath`.
    private(set) var displaced: [String] = []

    init() {}

    init(_ backup: ClusterBackup, over existing: Installation) throws {
        let own: String = existing.machine.configurationDirectory
        // A controller's own files are newer than the backup. On any other machine, they are left over from something else.
        func mayReplace(_ path: String) -> Bool { existing.configuration == nil && (path + "/").hasPrefix(own + "/") }
        func isState(_ path: String) -> Bool { (path + "/").hasPrefix(backup.stateDirectory + "/") }

        if existing.configuration == nil, SystemFiles().exists("\(backup.stateDirectory)/cluster.state") {
            try self.displaceState(in: backup.stateDirectory)
        }
        let directories: [ClusterBackup.File] = (backup.directories ?? []).filter { !isState($0.path) }
        self.add(directories: directories.filter { mayReplace($0.path) || !SystemFiles().exists($0.path) })
        self.steps.append(.directory(existing.machine.secretsDirectory, mode: 0o700))
        for path in existing.dropIns.keys.sorted() where !backup.exists(path) {
            self.warnings.append("\(path) is not from the backup, and applies too")
        }
        // The configuration comes last: with it, a repeated run expects the files that it names.
        let files: [ClusterBackup.File] = backup.files.filter { !isState($0.path) }
        for file in files.filter({ $0.path != existing.configurationPath })
            + files.filter({ $0.path == existing.configurationPath })
        {
            try self.add(file, mayReplace: mayReplace(file.path))
        }
    }

    private mutating func add(directories: [ClusterBackup.File]) {
        guard !directories.isEmpty else { return }
        for directory in directories.sorted(by: { $0.path < $1.path }) {
            self.steps.append(.directory(directory.path, mode: directory.mode & 0o777))
            self.checkOwner(of: directory)
        }
        self.steps.append(
            .task("set the directories' owners and modes") {
                for directory in directories { try Self.setAttributes(of: directory) }
                return .done
            })
    }

    private mutating func add(_ file: ClusterBackup.File, mayReplace: Bool) throws {
        let summary: String = "write \(file.path)"
        let present: Data? = try StateFile.read(file.path, as: .open, maximumSize: ClusterBackup.sizeLimit).map { Data($0.bytes) }
        let differs: Bool = present != nil && present != file.contents
        guard present == nil || mayReplace else {
            if differs { self.warnings.append("\(file.path) differs from the backup's, and was kept") }
            self.steps.append(.task(summary) { differs ? .skipped("kept the existing file") : .unchanged })
            return
        }
        if present == nil { self.created.append(file.path) }
        if differs { self.displace(file.path) }
        self.checkOwner(of: file)
        self.steps.append(.directory(Self.parent(of: file.path), mode: 0o755))
        self.steps.append(
            .task(summary) {
                try StateFile.write(Array(file.contents), to: file.path, mode: file.mode & 0o777)
                try Self.setAttributes(of: file)
                return .done
            })
    }

    /// Sets the state of a controller aside that has lost its configuration.
    private mutating func displaceState(in directory: String) throws {
        guard try StateLock.acquire(directory: directory) != nil else {
            throw SetupError(.temporary, "a server still uses \(directory); stop it, then repeat this command")
        }
        let names: [String] = try FileCollector.names(in: directory).filter {
            ![StateLock.fileName, "lost+found"].contains($0) && !$0.contains(RestoreJournal.savedSuffix)
        }
        for name in names.sorted() { self.displace("\(directory)/\(name)") }
        self.consequences.append(
            "\(directory) holds a controller's state, which may have later changes and revocations. It is set aside.")
    }

    private mutating func displace(_ path: String) {
        let saved: String = RestoreJournal.savedPath(of: path)
        self.displaced.append(path)
        // What an earlier restore has set aside may be the only copy of the latest state.
        if SystemFiles().exists(saved) { self.steps.append(.save(saved)) }
        self.steps.append(.task("save \(path) as \(saved)") { try Self.move(path, to: saved) })
    }

    private mutating func checkOwner(of file: ClusterBackup.File) {
        guard geteuid() == 0, let owner = file.owner, let group = file.group, file.userID == nil || file.groupID == nil else {
            return
        }
        let missing: String = file.userID == nil ? "user \(owner)" : "group \(group)"
        self.warnings.append("this machine has no \(missing); create it, then run chown \(owner):\(group) \(file.path)")
    }

    private static func setAttributes(of file: ClusterBackup.File) throws(SetupError) {
        // Only root can give a file away.
        if geteuid() == 0, chown(file.path, file.userID ?? .max, file.groupID ?? .max) != 0 {
            throw Self.failure("change the owner of", file.path)
        }
        guard chmod(file.path, file.mode & 0o3777) == 0 else { throw Self.failure("change the mode of", file.path) }
    }

    /// Nothing happens if there is no such file.
    static func move(_ path: String, to destination: String) throws(SetupError) -> Outcome {
        if rename(path, destination) == 0 { return .done }
        guard errno == ENOENT else { throw Self.failure("rename", path) }
        return .unchanged
    }

    /// systemd hands a state directory to the service's user only if the directory itself has another owner.
    static func giveContents(toOwnerOf directory: String) throws(SetupError) {
        var owner = stat()
        guard geteuid() == 0, stat(directory, &owner) == 0 else { return }
        for name in try FileCollector.names(in: directory) {
            let path: String = "\(directory)/\(name)"
            guard lchown(path, owner.st_uid, owner.st_gid) == 0 || errno == ENOENT else {
                throw Self.failure("change the owner of", path)
            }
            var status = stat()
            if lstat(path, &status) == 0, status.st_mode & S_IFMT == S_IFDIR { try Self.giveContents(toOwnerOf: path) }
        }
    }

    static func parent(of path: String) -> String { String(path[..<(path.lastIndex(of: "/") ?? path.startIndex)]) }

    static func failure(_ action: String, _ path: String) -> SetupError {
        SetupError(.unavailable, "cannot \(action) \(path): \(String(cString: strerror(errno)))")
    }
}

extension ClusterBackup.File {
    fileprivate var userID: uid_t? { self.owner.flatMap { getpwnam($0)?.pointee.pw_uid ?? uid_t($0) } }
    fileprivate var groupID: gid_t? { self.group.flatMap { getgrnam($0)?.pointee.gr_gid ?? gid_t($0) } }
}
