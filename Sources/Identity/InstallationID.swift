/// 128 random bits that own a client's name and ports across restarts. Stored in the state directory.
package struct InstallationID: Sendable, Hashable, CustomStringConvertible {
    private static let length = 16
    package let bytes: [UInt8]

    private init(bytes: [UInt8]) { self.bytes = bytes }

    /// `nil` unless `text` is 32 hex digits.
    init?(hex text: some StringProtocol) {
        guard text.utf8.count == Self.length * 2, let bytes = Hex.bytes(text) else { return nil }
        self.init(bytes: bytes)
    }

    static func generate(using generator: inout some RandomNumberGenerator) -> InstallationID {
        InstallationID(bytes: generator.bytes(length))
    }

    /// 32 lower-case hex digits.
    package var description: String { Hex.text(bytes) }

    /// In the state directory: 32 hex digits and a newline, mode 0600.
    package static let fileName = "installation-id"

    /// Reads the id of this installation, or creates it on the first start.
    ///
    /// A corrupt file is an error, because a new id would lose the names and ports of the old one.
    package static func loadOrCreate(
        directory: String, using generator: inout some RandomNumberGenerator
    ) throws(IdentityProblem) -> InstallationID {
        if let id = try Self.load(directory: directory) { return id }
        let id = InstallationID.generate(using: &generator)
        try StateFile.makeDirectory(directory)
        try StateFile.write(Array("\(id)\n".utf8), to: "\(directory)/\(fileName)", mode: 0o600)
        return id
    }

    /// The id of this installation; nil before its first start.
    package static func load(directory: String) throws(IdentityProblem) -> InstallationID? {
        let path = "\(directory)/\(fileName)"
        guard let text = try StateFile.read(path)?.text else { return nil }
        guard let id = InstallationID(hex: text.hasSuffix("\n") ? text.dropLast() : text[...]) else {
            throw IdentityProblem(
                .damaged, at: path, "is not an installation id (32 hex digits)",
                hint: "restore it, or remove it to start as a new installation without the old one's names and ports")
        }
        return id
    }
}
