import Settings
import Testing

/// An in-memory file system.
struct MemoryFiles: FileAccess {
    var files: [String: FileContents] = [:]
    var errors: [String: FileError] = [:]

    init(_ texts: [String: String] = [:], mode: UInt32 = 0o600) {
        for (path, text) in texts { files[path] = FileContents(bytes: Array(text.utf8), mode: mode) }
    }

    func read(_ path: String, limit: Int) throws(FileError) -> FileContents {
        if let error = errors[path] { throw error }
        guard let contents = files[path] else { throw .missing }
        guard contents.bytes.count <= limit else { throw .tooLarge(limit: limit) }
        return contents
    }

    func exists(_ path: String) -> Bool { files[path] != nil || errors[path] != nil }
}

/// 64 hex digits, as `openssl rand -hex 32` prints them.
let strongToken = "8f14e45fceea167a5a36dedd4bea2543c9f0f895fb98ab9159f51fd0297e236d"
let otherToken = "1679091c5a880faf6fb5e6087eb1b2dc45c48cce2e2d7fbdea1afc51c7c6ad26"

/// The default environment of the tests: a host named node-1, user 1000, no variables.
func configEnvironment(
    _ environment: [String: String] = [:], files: MemoryFiles = MemoryFiles(), host: String = "Node-1"
) -> ConfigEnvironment {
    ConfigEnvironment(environment: environment, hostName: host, userID: 1_000, files: files)
}

/// The error lines for a configuration; empty if it is valid.
func problems(_ text: String, in around: ConfigEnvironment = configEnvironment(), readsFiles: Bool = false) -> [String] {
    do {
        _ = try SettingsLoader.check(text: text, name: "config.yaml", in: around, readsFiles: readsFiles)
        return []
    } catch {
        return error.lines
    }
}

/// The `server` section of a text that must be valid.
func server(_ text: String, in around: ConfigEnvironment = configEnvironment()) throws -> ServerSettings {
    try #require(SettingsLoader.check(text: text, name: "config.yaml", in: around).server)
}

/// The `client` section of a text that must be valid.
func client(_ text: String, in around: ConfigEnvironment = configEnvironment()) throws -> ClientSettings {
    try #require(SettingsLoader.check(text: text, name: "config.yaml", in: around).client)
}
