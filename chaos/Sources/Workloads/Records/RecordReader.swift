import Foundation

/// Follows the files that `Recorder`s write.
package struct RecordReader: Sendable {
    private var files: [LineTail]
    /// How many observations the recorders had to drop.
    package private(set) var dropped = 0

    package init(_ paths: [String]) { self.files = paths.map(LineTail.init) }

    /// The observations written since the last call. Invalid lines are skipped: a killed process can leave half of one.
    package mutating func read() -> [Observation] {
        let decoder = JSONDecoder()
        var observations: [Observation] = []
        for index in self.files.indices {
            for line in self.files[index].newLines() {
                if let observation = try? decoder.decode(Observation.self, from: Data(line.utf8)) {
                    observations.append(observation)
                } else if let gap = try? decoder.decode(Recorder.Gap.self, from: Data(line.utf8)) {
                    self.dropped += gap.dropped
                }
            }
        }
        return observations
    }
}

/// Follows a file that another process appends to.
struct LineTail: Sendable {
    private let path: String
    private var offset: UInt64 = 0

    init(_ path: String) { self.path = path }

    /// The lines completed since the last call.
    mutating func newLines() -> [String] {
        guard let file = FileHandle(forReadingAtPath: self.path) else { return [] }
        defer { try? file.close() }
        guard (try? file.seek(toOffset: self.offset)) != nil, let data = try? file.readToEnd() else { return [] }
        let lines = [UInt8](data).split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
        self.offset += UInt64(data.count - (lines.last?.count ?? 0))
        return lines.dropLast().map { String(decoding: $0, as: UTF8.self) }
    }
}
