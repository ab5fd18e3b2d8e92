import Foundation

/// A private directory for one test or command.
package struct TemporaryFolder: Sendable {
    package let path: String

    /// Creates it with mode 0700. The name is short because the path of a Unix socket is limited to 107 bytes.
    init() throws {
        let path = "\(NSTemporaryDirectory())/gt-\(String(UInt64.random(in: 0..<1 << 46), radix: 36))"
        try FileManager.default.createDirectory(
            atPath: path, withIntermediateDirectories: false, attributes: [.posixPermissions: 0o700])
        self.path = URL(filePath: path).standardizedFileURL.path
    }

    /// Runs `body` with a new directory and removes it afterwards.
    package static func with<Result>(
        isolation: isolated (any Actor)? = #isolation, _ body: (TemporaryFolder) async throws -> Result
    ) async throws -> Result {
        let folder = try TemporaryFolder()
        defer { folder.remove() }
        return try await body(folder)
    }

    func remove() { try? FileManager.default.removeItem(atPath: self.path) }

    /// The path of an entry.
    package subscript(name: String) -> String { "\(self.path)/\(name)" }

    /// - Returns: the path of the file.
    @discardableResult
    package func write(_ name: String, _ text: String, mode: Int = 0o600) throws -> String {
        try writeFile(self[name], text, mode: mode)
        return self[name]
    }

    /// Empty if the file does not exist.
    package func read(_ name: String) -> String { readFile(self[name]) }

    package func has(_ name: String) -> Bool { FileManager.default.fileExists(atPath: self[name]) }

    package func makeFolder(_ name: String, mode: Int = 0o700) throws {
        try FileManager.default.createDirectory(
            atPath: self[name], withIntermediateDirectories: true, attributes: [.posixPermissions: mode])
    }

    /// The permission bits of a file.
    package static func mode(of path: String) throws -> Int {
        let attributes = try FileManager.default.attributesOfItem(atPath: path)
        return (attributes[.posixPermissions] as? NSNumber)?.intValue ?? 0
    }
}

/// The text of a file; empty if it cannot be read.
package func readFile(_ path: String) -> String {
    String(decoding: FileManager.default.contents(atPath: path) ?? Data(), as: UTF8.self)
}

package func writeFile(_ path: String, _ text: String, mode: Int = 0o600) throws {
    try Data(text.utf8).write(to: URL(filePath: path))
    try FileManager.default.setAttributes([.posixPermissions: mode], ofItemAtPath: path)
}
