import FoundationEssentials
import Glibc
import Identity
import Provisioning
import Settings
import StateFiles

/// Reads a controller's files for a backup. It takes whole directories and lists only what to leave out, so a file that a later
/// version adds is in the backup without a change here.
struct FileCollector {
    /// Stops the recursion in a loop of symbolic links.
    private static let depthLimit: Int = 8
    /// In bytes. Base64 makes the backup a third larger.
    private static let sizeLimit: Int = ClusterBackup.sizeLimit / 2

    private(set) var files: [String: ClusterBackup.File] = [:]
    private(set) var directories: [String: ClusterBackup.File] = [:]
    /// The reason for each path that is left out.
    private(set) var omissions: [String: String] = [:]
    private var size: Int = 0
    private let existing: Installation
    private let stateDirectory: String

    /// - Parameter hooks: the words of the hooks' command lines.
    init(_ existing: Installation, stateDirectory: String, hooks: [String]) throws {
        self.existing = existing
        self.stateDirectory = stateDirectory
        try self.addUnits()
        for path in existing.namedPaths { try self.addIfRegular(path) }
        try self.addTree(existing.machine.configurationDirectory)
        try self.addTree(stateDirectory)
        for path in hooks where path.hasPrefix("/") && SystemFiles().exists(path) { self.omissions[path] = "a hook uses it" }
        for path in self.files.keys { self.omissions[path] = nil }
    }

    /// The operator's own units and drop-ins, and the files from which those take variables or credentials.
    private mutating func addUnits() throws {
        let directory: String = self.existing.machine.path("/etc/systemd/system")
        for name in try Self.names(in: directory) where name.hasPrefix(self.existing.machine.unit(of: .server)) {
            // Anything else is a link that enables or masks a unit of the package.
            let path: String = "\(directory)/\(name)"
            var status = stat()
            if lstat(path, &status) == 0, status.st_mode & S_IFMT != S_IFLNK || name.hasSuffix(".d") { try self.addTree(path) }
        }
        for unit in self.files.values.map({ String(decoding: $0.contents, as: UTF8.self) }) {
            for match in unit.matches(of: /(?m)^\s*(?:EnvironmentFile=-?|LoadCredential=[^:\n]*:)(\/\S+)/) {
                try self.addIfRegular(URL(filePath: String(match.1)).standardized.path)
            }
        }
    }

    private mutating func addTree(_ path: String, depth: Int = 0) throws {
        var status = stat()
        guard stat(path, &status) == 0 else {
            if lstat(path, &status) == 0 { self.omissions[path] = "a broken link" }
            return
        }
        switch status.st_mode & S_IFMT {
        case S_IFREG: try self.addIfRegular(path)
        case S_IFDIR where depth > Self.depthLimit: self.omissions[path] = "nested too deeply"
        case S_IFDIR:
            self.addDirectory(path)
            for name in try Self.names(in: path) where !self.isTransient(name, in: path) {
                if self.belongsToClient(name, in: path) {
                    self.omissions["\(path)/\(name)"] = "a client's"
                } else {
                    try self.addTree("\(path)/\(name)", depth: depth + 1)
                }
            }
        default: self.omissions[path] = "not a regular file"
        }
    }

    private mutating func addIfRegular(_ path: String) throws {
        var status = stat()
        guard self.files[path] == nil, stat(path, &status) == 0, status.st_mode & S_IFMT == S_IFREG,
            let file = try StateFile.read(path, as: .open, maximumSize: ClusterBackup.sizeLimit)
        else { return }
        guard !ClusterBackup.isBackup(file.bytes) else {
            self.omissions[path] = "an earlier backup"
            return
        }
        self.size += file.bytes.count
        guard self.size <= Self.sizeLimit else {
            throw SetupError(
                .configuration, "with \(path), the controller's files exceed \(Self.sizeLimit >> 20) MiB; move it away")
        }
        self.files[path] = Self.entry(path, status, contents: Data(file.bytes))
        self.addDirectory(ControllerFiles.parent(of: path))
    }

    /// Adds its parents too.
    private mutating func addDirectory(_ path: String) {
        var status = stat()
        guard !path.isEmpty, self.directories[path] == nil, stat(path, &status) == 0 else { return }
        self.directories[path] = Self.entry(path, status, contents: Data())
        self.addDirectory(ControllerFiles.parent(of: path))
    }

    private func belongsToClient(_ name: String, in directory: String) -> Bool {
        switch directory {
        case self.existing.machine.configurationDirectory:
            return name.wholeMatch(of: /client(-.+)?\.(yaml|setup|joining|unfinished|d)(\.saved.*)?|kubelet\.setup/) != nil
        case self.existing.machine.secretsDirectory:
            let texts: [String] = [self.existing.configuration ?? ""] + self.existing.dropIns.values
            return name.wholeMatch(of: /(worker-token|proxy-password|websocket-ca)(-.+)?/) != nil
                && !texts.contains { $0.contains(name) }
        default: return false
        }
    }

    /// Whether it identifies this process, disk or vote, or belongs to something that must happen only once. The replicated state
    /// is stored apart.
    private func isTransient(_ name: String, in directory: String) -> Bool {
        if name == "lost+found" || name.contains(/\.new-[0-9a-f]{8,16}$/) { return true }
        switch directory {
        case self.stateDirectory:
            let names: [String] = [StateLock.fileName, InstallationID.fileName, BootstrapPermit.fileName, RestoreMarker.fileName]
            return names.contains(name) || name.hasPrefix("cluster.state") || name.hasSuffix(".saved")
                || name.contains(RestoreJournal.savedSuffix)
        case self.existing.machine.configurationDirectory:
            let machine: Machine = self.existing.machine
            return [machine.pendingJoin(of: .server), machine.unfinishedRecord(of: .server), machine.restoreJournal]
                .contains("\(directory)/\(name)")
        default: return false
        }
    }

    static func names(in directory: String) throws(SetupError) -> [String] {
        do {
            return try SystemFiles().names(in: directory).filter { $0 != "." && $0 != ".." }
        } catch {
            throw SetupError(.unavailable, "cannot read \(directory): \(error)")
        }
    }

    private static func entry(_ path: String, _ status: stat, contents: Data) -> ClusterBackup.File {
        let owner: String = getpwuid(status.st_uid).map { String(cString: $0.pointee.pw_name) } ?? "\(status.st_uid)"
        let group: String = getgrgid(status.st_gid).map { String(cString: $0.pointee.gr_name) } ?? "\(status.st_gid)"
        let bits: UInt32 = status.st_mode & S_IFMT == S_IFDIR ? 0o3777 : 0o777
        return ClusterBackup.File(path: path, mode: status.st_mode & bits, owner: owner, group: group, contents: contents)
    }
}
