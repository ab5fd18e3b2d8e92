import Foundation
import Testing

@testable import Workloads

@Suite("Reading record files") struct RecordReaderTests {
    private static let line = #"{"t":1,"who":"worker-1","kind":"new","http":"2","what":"done"}"#

    @Test("dropped observations are counted, and a partial line waits for its end")
    func gapsAreCounted() throws {
        let path = FileManager.default.temporaryDirectory.appending(path: "records-\(UUID().uuidString).jsonl").path
        defer { try? FileManager.default.removeItem(atPath: path) }
        let text = Self.line + "\n" + #"{"dropped":12,"who":"worker-1"}"# + "\nno observation\n"
        try Data((text + Self.line.prefix(20)).utf8).write(to: URL(filePath: path))
        var reader = RecordReader([path, "/nowhere/at-all.jsonl"])
        #expect(reader.read().map(\.who) == ["worker-1"] && reader.dropped == 12)
        try Data((text + Self.line + "\n").utf8).write(to: URL(filePath: path))
        #expect(reader.read().count == 1 && reader.dropped == 12)
        #expect(reader.read().isEmpty)
    }
}
