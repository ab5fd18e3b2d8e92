import Foundation
import Testing

/// Runs the fuzz targets' checks on their seed corpora and regression inputs.
@Suite struct FuzzReplayTests {
    @Test(arguments: [
        "FrameDecoderFuzz", "HandshakeMessagesFuzz", "ControlMessagesFuzz", "ClusterMessagesFuzz", "LinkPrefaceFuzz",
        "ProxyHandshakeFuzz", "PacketFuzz",
    ])
    func replay(target: String) throws {
        let check =
            switch target {
            case "FrameDecoderFuzz": FrameDecoderCheck.run
            case "HandshakeMessagesFuzz": MessageChecks.handshake
            case "ClusterMessagesFuzz": ClusterChecks.message
            case "LinkPrefaceFuzz": LinkPrefaceCheck.run
            case "ProxyHandshakeFuzz": ProxyHandshakeCheck.run
            case "PacketFuzz": PacketCheck.run
            default: MessageChecks.control
            }
        let seeds = try Self.inputs("corpus", target)
        #expect(seeds.count >= 5, "the seeds lie in Fuzz/corpus/\(target)")
        for file in try seeds + Self.inputs("crashes", target) {
            let broken = check(Array(try Data(contentsOf: file)))
            #expect(broken == nil, "\(file.lastPathComponent)")
        }
    }

    /// The files of a directory in a stable order; empty if it does not exist.
    private static func inputs(_ folder: String, _ target: String) throws -> [URL] {
        let root = URL(fileURLWithPath: #filePath).deletingLastPathComponent().appendingPathComponent("../../Fuzz").standardized
        let directory = root.appendingPathComponent(folder).appendingPathComponent(target)
        guard FileManager.default.fileExists(atPath: directory.path) else { return [] }
        return try FileManager.default.contentsOfDirectory(at: directory, includingPropertiesForKeys: nil)
            .sorted { $0.lastPathComponent < $1.lastPathComponent }
    }
}
