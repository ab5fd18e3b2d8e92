import StateFiles

/// `tunnelled-nodes.json` in the state directory. Without it, a server that restarts while a worker is offline would treat that
/// worker as an ordinary Node and dial its private address on the controller's network.
package struct TunnelledNodesFile: Sendable {
    private struct Document: VersionedDocument {
        var version: Int
        var nodes: [String]

        enum CodingKeys: String, CodingKey { case version, nodes }
    }

    private let file: VersionedFile<Document>

    package init(directory: String) { self.file = VersionedFile("tunnelled-nodes.json", in: directory) }

    package var path: String { self.file.path }

    package func load() throws -> Set<String> {
        Set(try self.file.load(maximumSize: 64 << 20, hint: "remove it; nodes are learned again when they link")?.nodes ?? [])
    }

    /// Blocks.
    package func save(_ nodes: Set<String>) throws { try self.file.save(Document(version: 1, nodes: nodes.sorted())) }
}
