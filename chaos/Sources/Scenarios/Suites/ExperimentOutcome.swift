import Foundation

/// The result of an experiment. The stored properties of conforming types are the keys of the JSON reports, in snake case.
package protocol ExperimentOutcome: Encodable, Sendable {
    /// The expectations that were not met, one line each.
    var failures: [String] { get }
    /// Whether the machine was too busy to check everything.
    var isInconclusive: Bool { get }
    /// Printed once above the `lines` of all outcomes of this type.
    var heading: [String] { get }
    var lines: [String] { get }
}

extension ExperimentOutcome {
    package var heading: [String] { [] }
    package var text: String { self.lines.joined(separator: "\n") + "\n" }
    var result: String { !self.failures.isEmpty ? "BROKEN" : self.isInconclusive ? "inconclusive" : "held" }

    package func json() throws -> Data {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.prettyPrinted, .sortedKeys, .withoutEscapingSlashes]
        encoder.keyEncodingStrategy = .convertToSnakeCase
        return try encoder.encode(self) + Data("\n".utf8)
    }
}

/// Formatting that the text reports share.
enum ReportText {
    /// A table row: the first cell left-aligned, the others right-aligned.
    static func row(_ cells: [String], widths: [Int]) -> String {
        zip(cells, widths).enumerated().map { index, cell in
            let padding = String(repeating: " ", count: max(index == 0 ? 0 : 1, cell.1 - cell.0.count))
            return index == 0 ? cell.0 + padding : padding + cell.0
        }.joined()
    }

    static func number(_ value: Double) -> String {
        String(format: value == value.rounded() || value >= 100 ? "%.0f" : value >= 1 ? "%.1f" : "%.2f", value)
    }

    /// `20 finished, 30 reset`.
    static func counts(_ counts: [String: Int]) -> String {
        counts.isEmpty ? "none" : counts.sorted { $0.key < $1.key }.map { "\($0.value) \($0.key)" }.joined(separator: ", ")
    }
}

extension Sequence<String> {
    /// How often each element occurs.
    var histogram: [String: Int] { self.reduce(into: [:]) { $0[$1, default: 0] += 1 } }
}
