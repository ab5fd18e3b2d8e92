import Daemon
import Foundation
import Identity

/// `tunnelled-nodes.json` in the state directory. Without it, a server that restarts while a worker is offline would treat that
/// worker as an ordinary Node and dial its private address on the controller's network.
struct TunnelledNodesFile: Sendable {
    private struct Document: Codable {
        var version: Int
        var nodes: [String]

        enum CodingKeys: String, CodingKey { case version, nodes }
    }

    let path: String

    init(directory: String) { self.path = "\(directory)/tunnelled-nodes.json" }

    func load() throws -> Set<String> {
        guard let file = try StateFile.read(self.path, as: .open, maximumSize: 64 << 20) else { return [] }
        guard let document = try? JSONDecoder().decode(Document.self, from: Data(file.bytes)), document.version == 1 else {
            throw StartupError(
                "\(self.path) is damaged or of a newer version; remove it (nodes are learned again when they link)",
                .configuration)
        }
        return Set(document.nodes)
    }

    /// Blocks.
    func save(_ nodes: Set<String>) throws {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.prettyPrinted, .sortedKeys]
        try StateFile.write(
            Array(try encoder.encode(Document(version: 1, nodes: nodes.sorted()))) + [0x0a], to: self.path, mode: 0o600)
    }
}
