import Glibc

/// Which of the two processes a configuration is read for.
package enum Role: String, Sendable, CaseIterable {
    case server
    case client
}

/// Everything outside the file that a configuration depends on. Passed in, so that loading is deterministic.
package struct ConfigEnvironment: Sendable {
    static let credentialsVariable = "CREDENTIALS_DIRECTORY"

    /// The process's environment.
    package var environment: [String: String]
    /// The machine's name, as `gethostname` gives it.
    package var hostName: String
    /// The effective user id.
    package var userID: UInt32
    /// Where files are read from.
    package var files: any FileAccess
    /// The directory that the units load credentials from, for checking a service's file from a shell.
    var credentialStore: String?

    package init(environment: [String: String], hostName: String, userID: UInt32, files: any FileAccess) {
        self.environment = environment
        self.hostName = hostName
        self.userID = userID
        self.files = files
    }

    /// This process's, with the environment variables that the caller has already read.
    package static func current(environment: [String: String]) -> ConfigEnvironment {
        var name = [CChar](repeating: 0, count: 256)
        let hostName =
            gethostname(&name, name.count - 1) == 0
            ? String(decoding: name.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self) : ""
        return ConfigEnvironment(environment: environment, hostName: hostName, userID: geteuid(), files: SystemFiles())
    }

    /// A variable that is set and not empty.
    func variable(_ name: String) -> String? {
        guard let value = environment[name], !value.isEmpty else { return nil }
        return value
    }

    /// The directory whose files may have any mode, because only the service can enter it.
    package var credentialsDirectory: String? { variable(Self.credentialsVariable) ?? credentialStore }

    /// The path of a credential; nil outside a service.
    func credential(named name: Substring) -> String? {
        if let directory = variable(Self.credentialsVariable) { return "\(directory)/\(name)" }
        // The units' `LoadCredential=secret:DIRECTORY` puts this before the name of each file.
        let prefix = "secret_"
        return credentialStore.flatMap { name.hasPrefix(prefix) ? "\($0)/\(name.dropFirst(prefix.count))" : nil }
    }

    /// Outside a service, credentials are in `secrets` beside the configuration, so one file works with and without systemd.
    func findingSecrets(beside file: String) -> ConfigEnvironment {
        let secrets = (file.lastIndex(of: "/").map { String(file[...$0]) } ?? "") + "secrets"
        var result = self
        if files.exists(secrets) { result.credentialStore = secrets }
        return result
    }

    /// `$STATE_DIRECTORY` (systemd may name several: the first), else `./state/server` or `./state/client`.
    package func stateDirectory(for role: Role) -> String {
        variable("STATE_DIRECTORY")?.split(separator: ":").first.map(String.init) ?? "./state/\(role.rawValue)"
    }

    /// `$RUNTIME_DIRECTORY`, `/run/gotunnel` as root, `$XDG_RUNTIME_DIR/gotunnel`, `/tmp/gotunnel-UID`: the first that applies.
    package var runtimeDirectory: String {
        if let directory = variable("RUNTIME_DIRECTORY")?.split(separator: ":").first { return String(directory) }
        if userID == 0 { return "/run/gotunnel" }
        if let directory = variable("XDG_RUNTIME_DIR") { return "\(directory)/gotunnel" }
        return "/tmp/gotunnel-\(userID)"
    }

    /// Where the admin API of a role listens, and where `gotunnelctl` looks for it, unless the configuration says otherwise.
    package func adminSocket(for role: Role) -> String { "\(runtimeDirectory)/\(role.rawValue).sock" }
}
