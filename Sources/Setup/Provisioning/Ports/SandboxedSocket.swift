import Glibc

/// Explains why a daemon cannot use a Unix socket that the operator can.
package enum SandboxedSocket {
    /// What the units hide, by the setting that does so.
    private static let hidden: [(directory: String, setting: String)] = [
        ("/tmp", "PrivateTmp"), ("/var/tmp", "PrivateTmp"), ("/home", "ProtectHome"), ("/root", "ProtectHome"),
        ("/run/user", "ProtectHome"),
    ]

    /// Nil if no obstacle is known.
    package static func obstacle(to path: String, forProcess pid: pid_t) -> String? {
        if let (directory, setting) = Self.hidden.first(where: { path.hasPrefix("\($0.directory)/") }),
            let own = Self.status(directory), let other = Self.status("/proc/\(pid)/root\(directory)"),
            (own.st_dev, own.st_ino) != (other.st_dev, other.st_ino), Self.status("/proc/\(pid)/root\(path)") == nil
        {
            return "the service cannot see \(path), because its sandbox hides \(directory); move the socket to /run, "
                + "or set \(setting)=no with systemctl edit and restart the service"
        }
        guard let socket = Self.status(path), let process = Self.status("/proc/\(pid)"), process.st_uid != 0 else { return nil }
        let needed: mode_t = socket.st_uid == process.st_uid ? S_IWUSR : socket.st_gid == process.st_gid ? S_IWGRP : S_IWOTH
        guard socket.st_mode & needed == 0 else { return nil }
        return "the service does not run as root, and may lack write permission on \(path); "
            + "give the socket the group gotunnel and mode 0660"
    }

    private static func status(_ path: String) -> stat? {
        var status = stat()
        return stat(path, &status) == 0 ? status : nil
    }
}
