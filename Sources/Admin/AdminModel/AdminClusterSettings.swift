/// The admin API of the cluster settings. A change needs a quorum, and throws 503 without one.
package protocol AdminClusterSettings: Sendable {
    /// This server's copy.
    func show() throws -> SettingsDocument
    /// Throws 422 if the text is invalid, and 409 unless `document.revision` is the current one.
    func apply(_ document: SettingsDocument) async throws -> ActionResult
    /// Says which workers would lose what. Throws 422 if the text is invalid.
    func preview(_ document: SettingsDocument) async throws -> ActionResult
}

/// `GET /v1/settings`, and the body of `POST /v1/settings`.
package struct SettingsDocument: Codable, Sendable, Equatable {
    /// Bytes of JSON that a change may have.
    package static let sizeLimit = 2 << 20

    /// Counts the changes; in a change, the revision that it replaces.
    package var revision: UInt64
    /// YAML.
    package var text: String
    /// True if direct links are on while the text does not say, as `gotunnelctl init` chooses; absent otherwise.
    package var directLinksByDefault: Bool?
    /// The same for `pod_ports`.
    package var podPortsByDefault: Bool?

    package init(revision: UInt64, text: String) {
        self.revision = revision
        self.text = text
    }

    private static let revisionPrefix = "# gotunnel settings, revision "
    package static let example = """
        # services:
        #   web: {targets: ["127.0.0.1:80"]}
        # clients:
        #   "worker-*": {services: [web], exposures: [ssh]}
        # exposures: {ports: ["20000-20999"], allow_bind: []}

        """

    /// The text below a comment with the revision; an example if there is none.
    package var fileText: String { "\(Self.revisionPrefix)\(self.revision)\n\(self.text.isEmpty ? Self.example : self.text)" }

    /// Whether the text has only comments and document markers.
    package var isBlank: Bool {
        self.text.split(whereSeparator: \.isNewline).allSatisfy { line in
            ["", "---", "..."].contains(line.prefix { $0 != "#" }.filter { !$0.isWhitespace })
        }
    }

    /// From `fileText` after an editor has saved it, or from any other file.
    package init(fileText: String, defaultRevision: UInt64) {
        var lines = fileText.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline)
        // An editor or a linter may have put `---` or a comment above it.
        let header: Substring? = lines.firstIndex { $0.drop { "- \t".contains($0) }.hasPrefix(Self.revisionPrefix) }.map {
            lines.remove(at: $0)
        }
        let revision: UInt64? = header.flatMap { UInt64($0.drop { !$0.isNumber }.prefix(while: \.isNumber)) }
        while let last = lines.last, last.allSatisfy(\.isWhitespace) { lines.removeLast() }
        let text = lines.map { "\($0)\n" }.joined()
        self.init(revision: revision ?? defaultRevision, text: text == Self.example ? "" : text)
    }
}

/// A server whose own file allows clients something else than the file of the server that was asked.
package struct PolicyDifference: Codable, Sendable, Equatable {
    package var server: String
    /// The configuration keys that differ.
    package var keys: [String]

    package init(server: String, keys: [String]) {
        self.server = server
        self.keys = keys
    }

    package var description: String {
        "the file of \(self.server) differs from this server's in \(self.keys.joined(separator: ", "))"
    }
}
