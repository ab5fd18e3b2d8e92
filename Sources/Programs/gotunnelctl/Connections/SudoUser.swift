import Foundation

/// The user who has started this process with sudo.
struct SudoUser {
    let id: uid_t
    private let group: gid_t
    private let name: String
    private let home: String

    /// Nil without sudo, or if root has run it.
    init?(environment: [String: String]) {
        guard geteuid() == 0, let id = environment["SUDO_UID"].flatMap({ uid_t($0) }), id != 0,
            let entry = getpwuid(id)?.pointee
        else { return nil }
        self.id = id
        self.group = entry.pw_gid
        self.name = String(cString: entry.pw_name)
        self.home = String(cString: entry.pw_dir)
    }

    /// Gives up root for good, and returns `environment` as this user's programs expect it.
    func become(environment: [String: String]) throws -> [String: String] {
        var result: [String: String] = environment.merging(["HOME": self.home, "USER": self.name, "LOGNAME": self.name]) { $1 }
        result["SSH_AUTH_SOCK"] = environment["SSH_AUTH_SOCK"] ?? Self.agentSocket
        guard initgroups(self.name, self.group) == 0, setgid(self.group) == 0, setuid(self.id) == 0 else {
            throw Failure("cannot switch to the user \(self.name): \(String(cString: strerror(errno)))", exitCode: 77)
        }
        return result
    }

    /// sudo removes the variable for its command, but has it itself.
    private static var agentSocket: String? {
        let prefix: String = "SSH_AUTH_SOCK="
        // The parent may have ended, or be another user's.
        guard let bytes = try? FileHandle(forReadingAtPath: "/proc/\(getppid())/environ")?.readToEnd() else { return nil }
        return bytes.split(separator: 0).first { $0.starts(with: prefix.utf8) }.map {
            String(decoding: $0.dropFirst(prefix.count), as: UTF8.self)
        }
    }
}
