import Foundation

/// The result files of `gotunnel-chaos traffic`.
package enum TrafficFile {
    /// Writes JSON atomically.
    package static func write(_ report: some Encodable, to path: String) throws {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        try encoder.encode(report).write(to: URL(fileURLWithPath: path), options: .atomic)
    }

    package static func read<Report: Decodable>(_ type: Report.Type, from path: String) throws -> Report {
        try JSONDecoder().decode(type, from: Data(contentsOf: URL(fileURLWithPath: path)))
    }
}
