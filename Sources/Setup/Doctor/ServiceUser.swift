import Daemon
import Glibc
import Identity
import Settings
import Support

/// The user and the groups of a daemon that does not run as root.
package struct ServiceUser: Sendable {
    let name: String
    let id: uid_t
    /// The first is its primary group.
    let groups: [gid_t]

    /// Nil for root, and for a file that no packaged unit reads.
    /// - Parameter stateDirectory: the owner of the daemon's own file there counts if something else than the unit has run it.
    package static func reading(_ config: String, stateDirectory: String) async -> ServiceUser? {
        guard let unit = SystemdUnit(reading: config) else { return nil }
        let properties: [String: String] = await unit.properties(
            ["ActiveState", "UnitFileState", "User", "Group", "SupplementaryGroups", "AmbientCapabilities"], timeout: .seconds(5))
        let isInUse: Bool = properties["ActiveState"] == "active" || properties["UnitFileState"] == "enabled"
        var file = stat()
        if !isInUse, stat("\(stateDirectory)/\(InstallationID.fileName)", &file) == 0,
            case let owner = ServiceUser("\(file.st_uid)"),
            owner?.name != properties["User"]
        {
            return owner
        }
        guard !properties["AmbientCapabilities", default: ""].contains("cap_dac_") else { return nil }
        let groups: [String] = ["Group", "SupplementaryGroups"].flatMap {
            properties[$0, default: ""].split(separator: " ").map(String.init)
        }
        return ServiceUser(properties["User", default: ""], groups: groups)
    }

    /// Each is a name or a number.
    private init?(_ user: String, groups: [String] = []) {
        guard let entry = (uid_t(user).map { getpwuid($0) } ?? getpwnam(user))?.pointee, entry.pw_uid != 0 else { return nil }
        self.name = String(cString: entry.pw_name)
        self.id = entry.pw_uid
        var listed = [gid_t](repeating: 0, count: 1_024)
        var count = CInt(listed.count)
        getgrouplist(self.name, entry.pw_gid, &listed, &count)
        self.groups = groups.compactMap { gid_t($0) ?? getgrnam($0)?.pointee.gr_gid } + listed.prefix(Int(count))
    }

    /// Returns what keeps this user from loading a configuration that root can load.
    ///
    /// The whole process is that user during each read, so no other thread may be at work.
    package func problems(loading path: String, in environment: ConfigEnvironment) -> [String] {
        var service: ConfigEnvironment = environment
        service.environment["CREDENTIALS_DIRECTORY"] = ServiceFiles.credentials
        service.files = ServiceFiles(user: self)
        do {
            _ = try SettingsLoader.check(path: path, in: service, readsFiles: true)
            return []
        } catch {
            let hint: String =
                "the service runs as \(self.name), so let that user read it and enter its directories, or move a secret to "
                + "\(ServiceFiles.secrets) and name it as $CREDENTIALS_DIRECTORY/secret_NAME"
            return error.lines.map { $0.replacing(FileError.permissionDenied.hint, with: hint) }
        }
    }
}

/// The files as a service has them: it reads with its own rights, but systemd reads the secrets for it.
private struct ServiceFiles: FileAccess {
    static let secrets: String = "\(PackageLayout.directory)/secrets"
    /// Stands for the directory of systemd's copies.
    static let credentials: String = "/run/credentials/gotunnel"

    let user: ServiceUser

    func exists(_ path: String) -> Bool { SystemFiles().exists(Self.secret(copiedTo: path) ?? path) }

    func read(_ path: String, limit: Int) throws(FileError) -> FileContents {
        if let secret = Self.secret(copiedTo: path) { return try SystemFiles().read(secret, limit: limit) }
        return try self.asUser { () throws(FileError) in try SystemFiles().read(path, limit: limit) }
    }

    func names(in directory: String) throws(FileError) -> [String] {
        try self.asUser { () throws(FileError) in try SystemFiles().names(in: directory) }
    }

    private static func secret(copiedTo path: String) -> String? {
        let prefix = "\(Self.credentials)/secret_"
        return path.hasPrefix(prefix) ? "\(Self.secrets)/\(path.dropFirst(prefix.count))" : nil
    }

    private func asUser<Value>(_ body: () throws(FileError) -> Value) throws(FileError) -> Value {
        let group: gid_t = getegid()
        var groups = [gid_t](repeating: 0, count: Int(max(0, getgroups(0, nil))))
        _ = getgroups(CInt(groups.count), &groups)
        defer { _ = seteuid(0) == 0 && setegid(group) == 0 && setgroups(groups.count, groups) == 0 }
        // A root that may not change its user, as in a user namespace, reads as itself.
        _ =
            setgroups(self.user.groups.count, self.user.groups) == 0 && setegid(self.user.groups[0]) == 0
            && seteuid(self.user.id) == 0
        return try body()
    }
}
