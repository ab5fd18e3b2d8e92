import StateFiles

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

    /// Reads the id of this installation, or creates it on the first start. A damaged file, as after a power cut, is replaced: a
    /// new id delays the return of a client's name and ports, but a daemon that does not start strands its machine.
    /// - Parameter recovering: the id according to other state, which is preferred to a new one.
    package static func loadOrCreate(
        directory: String, recovering: @autoclosure () -> [UInt8]? = nil, using generator: inout some RandomNumberGenerator,
        onDamage: (String) -> Void = { _ in }
    ) throws(StateProblem) -> InstallationID {
        if let id = try Self.load(directory: directory) { return id }
        let isDamaged = StateFile.exists("\(directory)/\(fileName)")
        if isDamaged { onDamage("\(directory)/\(fileName) is not 32 hex digits") }
        let id = (isDamaged ? recovering() : nil).map(InstallationID.init(bytes:)) ?? InstallationID.generate(using: &generator)
        try StateFile.makeDirectory(directory)
        try StateFile.write(Array("\(id)\n".utf8), to: "\(directory)/\(fileName)", mode: 0o600)
        return id
    }

    /// The id of this installation; nil before its first start, and if the file is damaged.
    package static func load(directory: String) throws(StateProblem) -> InstallationID? {
        guard let text = try StateFile.read("\(directory)/\(fileName)")?.text else { return nil }
        return InstallationID(hex: text.filter { !$0.isWhitespace })
    }

    /// Whether there is a file that `loadOrCreate` would replace.
    package static func isDamaged(directory: String) throws(StateProblem) -> Bool {
        try Self.load(directory: directory) == nil && StateFile.exists("\(directory)/\(fileName)")
    }
}
