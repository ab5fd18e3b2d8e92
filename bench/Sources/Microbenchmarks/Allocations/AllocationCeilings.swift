import Foundation

struct AllocationCount {
    let name: String
    let unit: String
    /// Per unit, to two decimals; anything smaller is the occasional growth of a table.
    let allocations: Double

    init(workload: Workload, allocations: Double) {
        self.name = workload.name
        self.unit = workload.unit
        self.allocations = (allocations * 100).rounded() / 100
    }

    var text: String { Self.text(self.allocations) }

    static func text(_ allocations: Double) -> String { String(format: "%.2f", allocations) }
}

/// Allocations per unit, by workload name. The values in the file are the allowed maximums.
struct AllocationCeilings {
    private let values: [String: Double]

    init(_ counts: [AllocationCount]) {
        self.values = Dictionary(uniqueKeysWithValues: counts.map { ($0.name, $0.allocations) })
    }

    /// A missing file allows no allocations.
    init(path: String) throws {
        guard let text = FileManager.default.contents(atPath: path) else {
            self.values = [:]
            return
        }
        self.values = try JSONDecoder().decode([String: Double].self, from: text)
    }

    subscript(name: String) -> Double? { self.values[name] }

    func json() throws -> String {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.prettyPrinted, .sortedKeys]
        return String(decoding: try encoder.encode(self.values), as: UTF8.self) + "\n"
    }

    func write(to path: String) throws { try Data(self.json().utf8).write(to: URL(fileURLWithPath: path)) }
}
