import FoundationEssentials

package protocol VersionedDocument: Codable {
    var version: Int { get }
    /// Whether the values make sense, beyond having the right types.
    var isValid: Bool { get }
}

extension VersionedDocument {
    package var isValid: Bool { true }
}

/// A JSON file of the state directory. All of them are at version 1. Reading and writing block.
package struct VersionedFile<Document: VersionedDocument>: Sendable {
    package let path: String

    package init(_ name: String, in directory: String) { self.path = "\(directory)/\(name)" }

    /// Nil if there is no file.
    /// - Parameters:
    ///   - mayBeEmpty: whether a file that a power cut has left empty counts as none.
    ///   - hint: what the operator should do with a file that cannot be used.
    package func load(
        as secrecy: StateFile.Secrecy = .open, maximumSize: Int = StateFile.maximumSize, mayBeEmpty: Bool = false,
        hint: String = "remove it"
    ) throws(StateProblem) -> Document? {
        guard let file = try StateFile.read(self.path, as: secrecy, maximumSize: maximumSize) else { return nil }
        if mayBeEmpty, file.bytes.isEmpty { return nil }
        guard let document = try? JSONDecoder().decode(Document.self, from: Data(file.bytes)), document.version == 1,
            document.isValid
        else { throw StateProblem(.damaged, at: self.path, "is damaged or of a newer version", hint: hint) }
        return document
    }

    /// Atomically, for the owner alone.
    package func save(_ document: Document, isIndented: Bool = true) throws(StateProblem) {
        let encoder = JSONEncoder()
        if isIndented { encoder.outputFormatting = [.prettyPrinted, .sortedKeys, .withoutEscapingSlashes] }
        guard let bytes = try? encoder.encode(document) else {
            throw StateProblem(.damaged, at: self.path, "cannot be encoded", hint: "report this as a bug")
        }
        try StateFile.write(Array(bytes) + (isIndented ? [UInt8(ascii: "\n")] : []), to: self.path, mode: 0o600)
    }
}
