import FoundationEssentials
import Glibc
import Identity
import Provisioning
import Settings

/// Reads and writes a controller's files. A backup takes whole directories and lists only what to leave out, so a file that a
/// later version adds is in it without a change here.
enum ControllerFiles {
    /// Against a loop of symbolic links.
    private static let depthLimit: Int = 8
    /// In bytes. Base64 makes the backup a third larger.
    private static let sizeLimit: Int = ClusterBackup.sizeLimit / 2

    static func collect(_ existing: Installation, stateDirectory: String) throws -> [ClusterBackup.File] {
        let machine: Machine = existing.machine
        let units: String = machine.path("/etc/systemd/system/\(machine.unit(of: .server)).service.d")
        let paths: [String] =
            try Self.paths(in: machine.configurationDirectory, except: Self.isNotConfiguration) + Self.paths(in: units)
            + existing.namedPaths + Self.paths(in: stateDirectory, except: Self.isNotState)
        var (files, size): ([ClusterBackup.File], Int) = ([], 0)
        for path in Set(paths).sorted() {
            guard let file = try Self.read(path) else { continue }
            files.append(file)
            size += file.contents.count
            guard size <= Self.sizeLimit else {
                throw SetupError(
                    .configuration, "with \(path), the controller's files exceed \(Self.sizeLimit >> 20) MiB; move it away")
            }
        }
        return files
    }

    /// The files of this machine's clients, and of an unfinished join.
    private static func isNotConfiguration(_ name: String) -> Bool {
        name.wholeMatch(of: /client(-.+)?\.(yaml|setup|joining|d)(\.saved.*)?|kubelet\.setup|server\.joining/) != nil
            || name.wholeMatch(of: /(worker-token|proxy-password|websocket-ca)(-.+)?/) != nil
    }

    /// What identifies this process, disk or vote, and what must happen only once. The replicated state is stored apart.
    private static func isNotState(_ name: String) -> Bool {
        [StateLock.fileName, InstallationID.fileName, BootstrapPermit.fileName, RestoreMarker.fileName].contains(name)
            || name.hasPrefix("cluster.state")
    }

    private static func paths(
        in directory: String, except isLeftOut: (String) -> Bool = { _ in false }, depth: Int = 0
    ) throws -> [String] {
        let names: [String]
        do { names = try SystemFiles().names(in: directory) } catch {
            throw SetupError(.unavailable, "cannot read \(directory): \(error)")
        }
        // Nor the temporary files of atomic writes.
        return try names.filter { ![".", "..", "lost+found"].contains($0) && !$0.contains(".new-") && !isLeftOut($0) }.flatMap {
            name in
            let path: String = "\(directory)/\(name)"
            return [path] + (depth < Self.depthLimit ? try Self.paths(in: path, except: isLeftOut, depth: depth + 1) : [])
        }
    }

    /// Nil for anything but a regular file, and for an earlier backup.
    private static func read(_ path: String) throws -> ClusterBackup.File? {
        var status = stat()
        guard stat(path, &status) == 0, status.st_mode & S_IFMT == S_IFREG,
            let file = try StateFile.read(path, as: .open, maximumSize: ClusterBackup.sizeLimit),
            !ClusterBackup.isBackup(file.bytes)
        else { return nil }
        return ClusterBackup.File(
            path: path, mode: status.st_mode & 0o777, owner: getpwuid(status.st_uid).map { String(cString: $0.pointee.pw_name) },
            group: getgrgid(status.st_gid).map { String(cString: $0.pointee.gr_name) }, contents: Data(file.bytes))
    }

    /// A file that exists is newer than the backup, and stays.
    static func steps(adding file: ClusterBackup.File) -> [Step] {
        let summary: String = "write \(file.path)"
        if let present = try? StateFile.read(file.path, as: .open, maximumSize: ClusterBackup.sizeLimit) {
            let outcome: Outcome = Data(present.bytes) == file.contents ? .unchanged : .skipped("kept the existing file")
            return [.task(summary) { outcome }]
        }
        let write = Step.task(summary) {
            try StateFile.write(Array(file.contents), to: file.path, mode: file.mode & 0o777)
            // Only root can, and only if this machine has the user.
            let (user, group) = (
                file.owner.flatMap { getpwnam($0)?.pointee.pw_uid }, file.group.flatMap { getgrnam($0)?.pointee.gr_gid }
            )
            _ = chown(file.path, user ?? .max, group ?? .max)
            return .done
        }
        return [.directory(Self.parent(of: file.path), mode: 0o755), write]
    }

    /// systemd hands a state directory to the service's user only if the directory itself has another owner.
    static func giveContents(toOwnerOf directory: String) throws {
        var status = stat()
        guard geteuid() == 0, stat(directory, &status) == 0 else { return }
        for path in try Self.paths(in: directory) where lchown(path, status.st_uid, status.st_gid) != 0 && errno != ENOENT {
            throw SetupError(.unavailable, "cannot change the owner of \(path): \(String(cString: strerror(errno)))")
        }
    }

    static func parent(of path: String) -> String { String(path[..<(path.lastIndex(of: "/") ?? path.startIndex)]) }
}
