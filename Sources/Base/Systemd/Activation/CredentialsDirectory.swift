import Glibc

/// Where systemd puts the secrets of `LoadCredential=` and related settings: in-memory files that only this service can read
/// (systemd.exec(5), "Credentials").
package struct CredentialsDirectory: Equatable, Sendable {
    package let path: String

    package init(path: String) { self.path = path }

    /// `$CREDENTIALS_DIRECTORY`; `nil` if the unit loads no credentials. The variable is not unset, because the path is not
    /// secret.
    package static var current: CredentialsDirectory? {
        guard let value = getenv("CREDENTIALS_DIRECTORY") else { return nil }
        let path = String(cString: value)
        return path.hasPrefix("/") ? CredentialsDirectory(path: path) : nil
    }

    /// The path of a credential.
    ///
    /// - Returns: `nil` if the name is invalid (it contains `/`, for example), or if the unit has not loaded it.
    package func file(_ name: String) -> String? {
        let isName = name.utf8.allSatisfy { (0x21...0x7E).contains($0) && $0 != UInt8(ascii: "/") && $0 != UInt8(ascii: ":") }
        guard isName, (1...255).contains(name.utf8.count), name != ".", name != ".." else { return nil }
        let file = "\(self.path)/\(name)"
        return access(file, R_OK) == 0 ? file : nil
    }
}
