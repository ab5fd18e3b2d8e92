import Foundation
import Support
import Testing

/// Runs the fuzz target's check on its seed corpus, its regression inputs and random inputs.
@Suite struct FuzzReplayTests {
    @Test func seedsAndOldCrashes() throws {
        let seeds = try Self.inputs("corpus")
        #expect(seeds.count >= 5, "the seeds lie in Fuzz/corpus/SessionFuzz")
        for file in try seeds + Self.inputs("crashes") {
            #expect(SessionCheck.run(Array(try Data(contentsOf: file))) == nil, "\(file.lastPathComponent)")
        }
    }

    @Test func randomScripts() {
        var random = SeededGenerator(seed: 1)
        for script in 0..<2_000 {
            let bytes = (0..<random.int(0...120)).map { _ in UInt8(truncatingIfNeeded: random.next()) }
            #expect(SessionCheck.run(bytes) == nil, "script \(script)")
        }
    }

    @Test func flowSeedsAndRandomScripts() throws {
        let seeds = try Self.inputs("corpus", of: "FlowFuzz")
        #expect(seeds.count >= 5)
        for file in try seeds + Self.inputs("crashes", of: "FlowFuzz") {
            #expect(FlowCheck.run(Array(try Data(contentsOf: file))) == nil, "\(file.lastPathComponent)")
        }
        var random = SeededGenerator(seed: 1)
        for script in 0..<200 {
            // Most scripts forge no frame, because one would end them early.
            let bytes = (0..<400).map { _ in UInt8(truncatingIfNeeded: random.next()) }.filter { script < 20 || $0 & 15 != 15 }
            #expect(FlowCheck.run(bytes) == nil, "script \(script)")
        }
    }

    /// The files of a directory in a stable order; empty if it does not exist.
    private static func inputs(_ folder: String, of target: String = "SessionFuzz") throws -> [URL] {
        let root = URL(fileURLWithPath: #filePath).deletingLastPathComponent().appendingPathComponent("../../Fuzz").standardized
        let directory = root.appendingPathComponent(folder).appendingPathComponent(target)
        guard FileManager.default.fileExists(atPath: directory.path) else { return [] }
        return try FileManager.default.contentsOfDirectory(at: directory, includingPropertiesForKeys: nil)
            .sorted { $0.lastPathComponent < $1.lastPathComponent }
    }
}
