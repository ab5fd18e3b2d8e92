/// One section of the `cluster` report.
struct ClusterOutcome: ExperimentOutcome {
    /// A measured figure that has no limit.
    struct Fact: Encodable, Sendable {
        let title: String
        let value: Double
        let unit: String
    }

    let name: String
    let title: String
    let folder: String
    private(set) var rows: [Timings] = []
    private(set) var facts: [Fact] = []
    var failures: [String] = []
    var isInconclusive = false
    /// The duration of the experiment.
    var seconds = 0.0

    private enum CodingKeys: String, CodingKey {
        case name, title, folder, rows, facts, failures, seconds
    }

    init(name: String, title: String, folder: String) { (self.name, self.title, self.folder) = (name, title, folder) }

    mutating func record(_ title: String, _ value: Double, _ unit: String) {
        self.facts.append(Fact(title: title, value: value, unit: unit))
    }

    /// Adds a row that decides the result.
    mutating func check(_ row: Timings) {
        self.rows.append(row)
        if row.verdict == .failed { self.failures.append("\(row.title): \(row.summary)") }
        if row.verdict == .inconclusive { self.isInconclusive = true }
    }

    /// Adds the verdicts of a scenario run, and rows that illustrate them.
    mutating func add(_ result: ChaosOutcome, rows: [Timings] = []) {
        self.rows += rows
        self.failures += result.failures
        if !result.inconclusive.isEmpty { self.isInconclusive = true }
    }

    private static let widths = [34, 6, 8, 8, 8, 8]

    var heading: [String] {
        [["", "count", "median", "p98", "slowest", "control"], ["", "", "ms", "ms", "ms", "ms"]].map {
            ReportText.row($0, widths: Self.widths)
        }
    }

    var lines: [String] {
        let rows = self.rows.map { row in
            let times = [row.median, row.p98, row.slowest, row.control].map(ReportText.number)
            return ReportText.row(["  \(row.title)", "\(row.count)"] + times, widths: Self.widths)
                + (row.voided > 0 ? "  and \(row.voided) late on a busy machine" : "")
        }
        return ["\(self.name): \(self.title): \(self.result)"] + rows
            + self.facts.map { "  \($0.title): \(ReportText.number($0.value)) \($0.unit)" }
    }
}
