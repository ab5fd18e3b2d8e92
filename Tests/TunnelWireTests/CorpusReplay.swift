import Foundation
import Testing

/// Runs a fuzz target's check on its seeds and on the inputs that once failed. Linked into the test targets that need it.
func replayCorpus(of target: String, through check: ([UInt8]) -> String?) throws {
    let fuzz = URL(filePath: #filePath).resolvingSymlinksInPath().deletingLastPathComponent()
    let files = ["corpus", "crashes"].flatMap { folder in
        (try? FileManager.default.contentsOfDirectory(
            at: fuzz.appending(path: "\(folder)/\(target)"), includingPropertiesForKeys: nil)) ?? []
    }
    #expect(files.count >= 5)
    for file in files { #expect(check(Array(try Data(contentsOf: file))) == nil, "\(file.lastPathComponent)") }
}
